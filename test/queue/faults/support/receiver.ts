import type { ServerResponse } from 'node:http';
import { startTestReceiver } from '../../../support/receiver';

/** A request from a replica. */
export interface Arrival {
  readonly id: string;
  readonly attempt: number;
  readonly pid: number;
}

/** The test receiver, with the headers of the replicas' requests parsed. */
export interface Receiver {
  readonly url: string;
  readonly arrivals: Arrival[];
  /** Handles the next requests; by default responds with 200. May keep the response for later. */
  answer: (arrival: Arrival, response: ServerResponse) => void;
  of(id: string): Arrival[];
  close(): void;
}

export const accept = (_: Arrival, response: ServerResponse): void => void response.end();

export async function startReceiver(): Promise<Receiver> {
  const arrivals: Arrival[] = [];
  const server = await startTestReceiver();
  const receiver: Receiver = {
    url: server.url,
    arrivals,
    answer: accept,
    of: (id) => arrivals.filter((arrival) => arrival.id === id),
    close: () => server.close(),
  };
  server.answer(({ headers }, response) => {
    const arrival = { id: headers['x-id']!, attempt: Number(headers['x-attempt']), pid: Number(headers['x-pid']) };
    arrivals.push(arrival);
    receiver.answer(arrival, response);
    return 'manual';
  });
  return receiver;
}
