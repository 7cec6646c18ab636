import { isMissing } from '../support/find-program';
import { buses } from './support/buses';
import { Scene } from './support/scene';

const scene = new Scene();

for (const bus of buses) {
  (isMissing(bus.programName, bus.program, 'the test that kills it') ? describe.skip : describe)(
    bus.programName,
    () => {
      test('loses nothing if the broker is killed during 10,000 messages', async () => {
        const server = await bus.start();
        scene.afterTest(() => server.remove());
        const result = await scene.killDuring(bus, server, 10_000);
        expect(result).toEqual({ isInterrupted: true, atFirstAttempt: 10_000, missing: [] });
      });
    },
  );
}
