import type { AddressInfo } from 'node:net';
import { SMTPServer } from 'smtp-server';
import { monotonic } from '../contender';
import { workMs } from '../work-time';
import { emailBytes, orderOf } from './receipt';

// The relay runs in its own process, so that its CPU time doesn't count as the sender's: node relay-process.js <ms>

const meanDelayMs = Number(process.argv[2]);
const arrivals: [n: number, at: number][] = [];

const relay = new SMTPServer({
  disabledCommands: ['AUTH', 'STARTTLS'],
  disableReverseLookup: true,
  // A contender's connections stay open during the turns of the others.
  socketTimeout: 3_600_000,
  onData(email, { envelope }, done) {
    email.resume().on('end', () => {
      if (email.byteLength < emailBytes) throw new Error(`An email has only ${email.byteLength} bytes.`);
      const order = orderOf(envelope.rcptTo[0]!.address);
      arrivals.push([order, monotonic()]);
      setTimeout(done, workMs(meanDelayMs, order));
    });
  },
});

// Nagle's algorithm would hold the replies to pipelined commands back for 40 ms.
relay.server.on('connection', (socket) => socket.setNoDelay(true));
relay.listen(0, '127.0.0.1', () => process.send!((relay.server.address() as AddressInfo).port));
process.on('message', () => process.send!(arrivals.splice(0)));
process.once('disconnect', () => process.exit());
