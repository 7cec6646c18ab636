import { storyCosts } from './story';

// Indexes are two levels deeper.
it('a story reads about as many buffers among a million deliveries as among a thousand', async () => {
  const [few, many] = await storyCosts(1_000_000);
  process.stdout.write(`${JSON.stringify({ few, many })}\n`);
  expect(many.story).toBeLessThan(few.story * 2);
  expect(many.page).toBeLessThan(few.page * 2);
});
