import { createHash } from 'node:crypto';

/** The options of `sendMail` that every contender stores and sends. */
export type Receipt = Readonly<Record<'from' | 'to' | 'subject' | 'html', string>>;

export const emailBytes = 30_000;

const words = (
  'cotton shirt blue large delivery tomorrow warehouse return within thirty days free leather wallet brown small gift ' +
  'wrapped kitchen knife steel garden chair folding oak lamp reading warm light cable charger travel adapter notebook ' +
  'ruled paper coffee beans roasted bottle glass litre socks wool pair backpack waterproof pocket battery included'
).split(' ');

/** A row with inline styles, text and a tracking link. Repeated text would compress far better than real emails do. */
function itemRow(index: number): string {
  const noise = createHash('sha512').update(String(index)).digest();
  const description = Array.from(noise.subarray(32), (byte) => words[byte % words.length]).join(' ');
  return `<tr>
  <td style="padding:12px 24px;font-family:Helvetica,Arial,sans-serif;font-size:14px;color:#333333">${description}</td>
  <td align="right"><a href="https://shop.example.test/c/${noise.toString('base64url', 0, 32)}">${noise[0]}.90 €</a></td>
</tr>
`;
}

let rows = '';
for (let index = 0; rows.length < emailBytes; index++) rows += itemRow(index);

/** Returns the email for order `n`. */
export const receiptOf = (n: number): Receipt => ({
  from: 'Shop <shop@example.test>',
  to: `customer-${n}@example.test`,
  subject: `Your order ${n}`,
  html: `<html><body><h1>Thank you for order ${n}</h1><table>${rows}</table></body></html>`,
});

/** Returns the number of the order whose email goes to this address. */
export const orderOf = (address: string): number => Number(/\d+/.exec(address)![0]);
