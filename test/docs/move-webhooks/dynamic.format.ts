import type { EventType, WebhookFormat } from 'nest-deliveries/webhooks';

export const dynamic: WebhookFormat<{ custom: EventType<{ name: string; payload: object }> }> = {
  filter: ({ data, endpoint }) =>
    endpoint.metadata.events?.split(',').some((name) => name.trim() === data.name) ?? true,
  body: ({ type, data }) => JSON.stringify({ event: data.name ?? type, data: data.payload }),
};
