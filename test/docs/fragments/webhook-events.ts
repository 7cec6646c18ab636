import { type PayloadOf, skipped } from 'nest-deliveries';
import { EmailHandler } from 'nest-deliveries/email';
import { webhookEndpointChanged, webhookMessageFailed } from 'nest-deliveries/webhooks';

const nextDay = (time: string) => new Date(new Date(time).setUTCHours(24, 0, 0, 0));

export class Notices {
  declare private readonly owners: { emailOf(tenant: string): Promise<string> };

  @EmailHandler(webhookEndpointChanged, { name: 'endpoint-redirected' })
  async redirected({ tenant, changed, host }: PayloadOf<typeof webhookEndpointChanged>) {
    if (!changed.includes('url')) return skipped('same_url');
    const text = `Your webhooks now go to ${host}. If you didn't change that, contact us.`;
    return { to: await this.owners.emailOf(tenant), subject: 'Your webhook URL has changed', text };
  }

  @EmailHandler(webhookMessageFailed, {
    name: 'messages-lost',
    latestOnly: ({ endpointId, failedAt }) => `${endpointId}/${nextDay(failedAt).getTime()}`,
    notBefore: ({ failedAt }) => nextDay(failedAt),
  })
  async lost({ tenant, endpointId }: PayloadOf<typeof webhookMessageFailed>) {
    const text = `Some webhooks didn't reach your endpoint ${endpointId}. You can resend them.`;
    return { to: await this.owners.emailOf(tenant), subject: 'Some webhooks have failed', text };
  }
}
