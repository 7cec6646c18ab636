import { createHash } from 'node:crypto';

/**
 * Random choices that depend only on a name. Each customer has their own, so that what one does leaves the others'
 * choices alone.
 */
export class Dice {
  private rolls = 0;

  constructor(private readonly name: string) {}

  /** At least 0 and below 1. */
  fraction(): number {
    this.rolls += 1;
    return createHash('sha256').update(`${this.name} ${this.rolls}`).digest().readUInt32BE() / 2 ** 32;
  }

  chance(probability: number): boolean {
    return this.fraction() < probability;
  }

  /** Both ends are included. */
  between(least: number, most: number): number {
    return least + Math.floor(this.fraction() * (most - least + 1));
  }

  pick<T>(list: readonly T[]): T {
    return list[this.between(0, list.length - 1)]!;
  }

  weighted<T>(list: readonly T[], weightOf: (item: T) => number): T {
    const weights = list.map(weightOf);
    let left = this.fraction() * weights.reduce((sum, weight) => sum + weight, 0);
    return list.find((_, index) => (left -= weights[index]!) < 0)!;
  }
}
