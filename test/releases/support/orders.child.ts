// Runs `orders.hosted.ts` in a process of its own, which a test can kill.
import { start } from './orders.hosted';

async function main(): Promise<void> {
  const app = await start(process.argv.slice(2));
  process.on('message', (ids: string[]) => void app.answer(ids).then((report) => process.send!(report)));
  process.send!('started');
}

void main();
