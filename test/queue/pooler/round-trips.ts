import { Client } from 'pg';

/** Records the text of each round trip on the workers' connections, until the mocks are restored. */
export function watchRoundTrips(): string[] {
  const texts: string[] = [];
  const query = Reflect.get(Client.prototype, 'query');
  jest.spyOn(Client.prototype, 'query').mockImplementation(function (this: any, ...given: any[]) {
    if (this.connectionParameters.application_name === 'nest-deliveries') texts.push(given[0].text ?? given[0]);
    return Reflect.apply(query, this, given);
  });
  return texts;
}

export const kindOf = (text: string): string =>
  /^(BEGIN|COMMIT)/.exec(text)?.[0] ?? (/^SELECT \* FROM \S+\.worker_/.test(text) ? 'call' : 'text');
