import {
  WebhookClockError,
  WebhookClosedError,
  WebhookConfigurationError,
  WebhookError,
  WebhookInputError,
  WebhookSignatureError,
} from 'nest-deliveries/webhooks';

it.each([
  [new WebhookInputError('kind', 'short'), 400],
  [new WebhookSignatureError(), 500],
  [new WebhookClockError(), 500],
  [new WebhookClosedError('school'), 500],
  [new WebhookConfigurationError('Invalid.'), 500],
])('%s is a WebhookError, with the status %i for exception filters', (error, status) => {
  expect(error).toBeInstanceOf(WebhookError);
  expect(error.getStatus()).toBe(status);
  expect(error instanceof WebhookInputError).toBe(status === 400);
});
