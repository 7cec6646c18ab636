import { EmailModule } from 'nest-deliveries/email';
import { LinkTokens } from './link-tokens';

// prettier-ignore
export const emailModules = () => [
  EmailModule.forRoot({ channels: ['announcement'] }),
];

export function linkTokensProvider() {
  const keys = process.env.LINK_KEYS!.split(',').map((key) => Buffer.from(key, 'base64url'));
  const linkTokens = { provide: LinkTokens, useValue: new LinkTokens(keys) };
  return linkTokens;
}
