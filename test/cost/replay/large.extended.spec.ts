// @starts-first
import { replayWithKill } from './large-replay';

it('continues a replay after its process was killed, while another handler goes on', async () => {
  expect((await replayWithKill(5_000)).buffers).toBeLessThan(400);
}, 180_000);
