import { type PayloadOf, skipped } from 'nest-deliveries';
import { email, emailAddress, EmailHandler, emailKind, field } from 'nest-deliveries/email';
import { webhookEndpointChanged, webhookMessageFailed } from 'nest-deliveries/webhooks';

const endpointRedirected = emailKind('endpoint-redirected', { host: field.text });
const messagesLost = emailKind('messages-lost', { endpointId: field.text });

const nextHour = (time: string) => new Date(new Date(time).setUTCMinutes(60, 0, 0));

export class Notices {
  declare private readonly owners: { emailOf(tenant: string): Promise<string> };

  @EmailHandler(webhookEndpointChanged, { name: 'endpoint-redirected' })
  async redirected({ tenant, changed, host }: PayloadOf<typeof webhookEndpointChanged>) {
    if (!changed.includes('url')) return skipped('same_url');
    return email(endpointRedirected, emailAddress(await this.owners.emailOf(tenant)), { host: host ?? 'unknown' });
  }

  @EmailHandler(webhookMessageFailed, {
    name: 'messages-lost',
    latestOnly: ({ endpointId, failedAt }) => `${endpointId}/${nextHour(failedAt).getTime()}`,
    notBefore: ({ failedAt }) => nextHour(failedAt),
  })
  async lost({ tenant, endpointId }: PayloadOf<typeof webhookMessageFailed>) {
    return email(messagesLost, emailAddress(await this.owners.emailOf(tenant)), { endpointId });
  }
}
