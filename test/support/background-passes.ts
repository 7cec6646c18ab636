import { Loop } from '../../libs/queue/src';
import type { useCleanup } from './fixture';

/**
 * Keeps timers from starting background work, such as reports, until the test ends. Call it before the application
 * starts in a test that counts all statements, because a timer would add some on a slow machine.
 */
export function stopBackgroundPasses({ onCleanup }: Pick<ReturnType<typeof useCleanup>, 'onCleanup'>): void {
  const wake = jest.spyOn(Loop.prototype, 'wake').mockImplementation();
  onCleanup(() => wake.mockRestore());
}
