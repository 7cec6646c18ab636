import { type Block, registriesAsOf } from '../libs/outbound-http/src/address-policy/address';
import { ipv4Table, ipv6Table } from '../libs/outbound-http/src/address-policy/address-tables';

/** Generates the document that lists the blocks of the address table. A test compares it with the committed file. */
export function addressTableDocument(): string {
  // The block `::/0`, for all other IPv6 addresses, has the same verdict as the reserved ones.
  const blocks = [...ipv4Table, ...ipv6Table].filter(({ name }) => !name.startsWith('Reserved by IETF'));
  const allowedByBoth = blocks.filter(({ strict }) => strict === 'allowed');
  const refusedByStrict = blocks.filter(({ strict }) => strict !== 'allowed');
  return `# The address table of OutboundHttp

This generated page follows the IANA IPv4 and IPv6 Special-Purpose Address Registries as last updated on ${registriesAsOf},
and the IANA IPv6 Address Space. A dagger (†) marks the blocks that neither registry lists.

The longest prefix that contains an address decides. Apart from the blocks below, ${list(allowedByBoth)} are allowed.

## Refused by both profiles

${table(refusedByStrict.filter(({ registry, strict }) => registry === strict))}

## Refused only by \`strict\`

The profile \`registry\` allows these:

${table(refusedByStrict.filter(({ registry }) => registry === 'allowed'))}

It judges these by the IPv4 address inside:

${table(refusedByStrict.filter(({ registry }) => registry === 'embedded-ipv4'))}
`;
}

/** Formats a table with a row for each reason with which the profile `strict` refuses some of the blocks. */
function table(blocks: readonly Block[]): string {
  const reasons = [...new Set(blocks.map(({ strict }) => strict))];
  const rows = reasons.map((reason) => `| \`${reason}\` | ${list(blocks.filter(({ strict }) => strict === reason))} |`);
  return ['| Reason | Blocks |', '| --- | --- |', ...rows].join('\n');
}

function list(blocks: readonly Block[]): string {
  return blocks.map(({ block, allocated }) => `\`${block}\`${allocated === '—' ? '†' : ''}`).join(', ');
}
