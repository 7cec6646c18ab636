import { storyCosts } from './story';

it('a story reads about as many buffers among 50,000 deliveries as among a thousand', async () => {
  const [few, many] = await storyCosts(50_000);
  expect(many.story).toBeLessThan(few.story * 1.6);
  expect(many.page).toBeLessThan(few.page * 1.6);
});
