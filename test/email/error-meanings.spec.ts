import { judgeRefusal } from '../../libs/email/src/answers/judge';
import { readError } from '../../libs/email/src/answers/read-error';

/** Expands `a {b|c}` to `a b` and `a c`. */
function variantsOf(text: string): string[] {
  const [group, words] = /\{(.*?)\}/.exec(text) ?? [];
  return group ? words!.split('|').flatMap((word) => variantsOf(text.replace(group, word))) : [text];
}

/**
 * Whom an error concerns. A refused `message` may turn out to concern the account, but a `recipient` or a message's
 * `size` never does.
 */
function meaningOf(error: object): string {
  const { outcome, concerns, suspicion } = judgeRefusal(readError(error)!.refusal!, { sender: 'Hello@shop.example' });
  if (concerns === 'login' || concerns === 'account' || concerns === 'sender') return concerns;
  if (outcome.type !== 'failed') return outcome.type;
  return concerns === 'message' && !suspicion ? 'size' : concerns!;
}

it.each([
  ['550{ |-}5.4.5 Refused', 'account'],
  [
    '550 5.{1.90|2.251|2.255|7.57|7.64|7.139|7.232|7.233|7.236|7.501|7.503|7.508|7.700|7.705|7.708|7.750} No',
    'account',
  ],
  ['550 {Mail sending denied|Relaying denied|Relay not permitted|Unable to relay|Email quota exceeded}', 'account'],
  ['554 {Sending is paused|Sending suspended|Sending disabled|Configuration set news does not exist}', 'account'],
  ['550 {Not allowed to send: no|Not allowed to send large batches|OutboundSpamException|5.7.1 Rate limit}', 'account'],
  ['554 {Client host [192.0.2.1] blocked|Helo command rejected|SASL login name rejected}', 'account'],
  ['550 {Authentication required|Authentication is required|Quota for the day|Quota for this day}', 'account'],
  ['550 {Daily|Hourly|Monthly|Sending|Sender|Outbound|Outgoing|Relay} {quota|SMTP user message limit}', 'account'],
  ['550 {Quota|Limit of messages|Max emails|Maximum messages} per {hour|day|month}', 'account'],
  ['550 {Credit exhausted|Credits are exceeded|Out of credits|Insufficient credit|Not enough credits}', 'account'],
  ['550 Account {|has now been }{suspended|disabled|paused|blocked|locked|terminated|banned|deactivated}', 'account'],
  ['550 {Sender address rejected|Sender verify failed|Send as denied|5.7.60 Refused}', 'sender'],
  ['550 {No verified Sender Identity|Domain is not verified|No sender signature}', 'sender'],
  ['554 Address is not verified: {HELLO@shop.example.|<hello@shop.example>|a@b.example,hello@shop.example}', 'sender'],
  ['550 Too many {requests|messages|mails|emails|concurrent connections}', 'retry'],
  [
    '{550 Rate limit|550 Rate-limited|550 Ratelimit|550 Sending rate|550 Slow down|550 Too fast|499 No|600 No}',
    'retry',
  ],
  ['550 5.{1.1|1.2|1.3|1.6|1.10} Daily limit', 'recipient'],
  ['550 {Unknown|No such|Invalid|Inactive|Bad} {user|local mailbox|recipient|domain|`to` field}', 'recipient'],
  ['550 {User|Mailbox|Recipient|Address|Account|Domain|Host|Host name} {unknown|not found}', 'recipient'],
  ["550 {It does not exist|It doesn't exist|It may no longer exist|User is unknown|5.4.4 Refused}", 'recipient'],
  [
    '550 {Unroutable|No valid MX|Invalid MX|Null MX|NXDOMAIN|Unresolvable|Non-existent domain|Nonexistent host}',
    'recipient',
  ],
  ['550 5.{2.1|2.121|2.122} {Daily limit|Too many messages}', 'message'],
  ['552 {5.2.3 Daily limit|5.3.4 Too many messages|Daily limit on size|Message too large|File too big}', 'size'],
  ['550 {Daily limit of authorized recipients|<Daily limit>|daily limit@example.com}', 'message'],
  ["550 {Email|Recipient|Recipient's|Mailbox} account disabled", 'message'],
  ['550 5.7.1 {Mailbox|Inbox|Storage|Over} quota', 'message'],
  ['{500|599|550 5.1.4|550 5.2.250|550 5.2.256|550 5.7.504} Refused', 'message'],
])('the SMTP replies %j are classified as %s', (replies, meaning) => {
  const meaningOfReply = (response: string) =>
    meaningOf({ command: 'DATA', response, responseCode: parseInt(response) });
  expect(variantsOf(replies).filter((reply) => meaningOfReply(reply) !== meaning)).toEqual([]);
});

it.each([
  ['{401 Error|422 10|400 ExpiredTokenException|400 CredentialsProviderError|400 Error API key is invalid}', 'login'],
  ['{402|403|404} Error', 'account'],
  ['422 {daily_quota_exceeded|monthly_quota_exceeded|405|412|413|1235}', 'account'],
  ['400 {AccountSuspended|AccountSendingPaused|ConfigurationSetSendingPaused}Exception', 'account'],
  ['422 {400|401|MailFromDomainNotVerifiedException}', 'sender'],
  ['400 {100|LimitExceededException|Throttling|ThrottlingException|Error Slow down}', 'retry'],
  ['{100|399|408|409|429|500|599} Error', 'retry'],
  ['422 {300|406|Error No such user}', 'recipient'],
  ['{413 Error|400 Error Attachment too large}', 'size'],
  ['{400|405|410|499} {Error|constructor}', 'message'],
])('the status, code and text %j of a provider are classified as %s', (errors, meaning) => {
  const wrong = variantsOf(errors).filter((error) => {
    const [status, name, ...words] = error.split(' ');
    return meaningOf({ statusCode: Number(status), name, message: words.join(' ') }) !== meaning;
  });
  expect(wrong).toEqual([]);
});

it.each([
  [{ command: 'MAIL FROM', responseCode: 552, response: '552 5.3.4 Too big' }, 'size'],
  [{ command: 'MAIL FROM', responseCode: 552, response: '552 SIZE exceeded' }, 'size'],
  [{ command: 'EHLO', responseCode: 550 }, 'account'],
  [{ command: 'HELO', responseCode: 550 }, 'account'],
  [{ command: 'AUTH XOAUTH2', code: 'EAUTH' }, 'login'],
  [{ command: 'AUTH XOAUTH2', code: 'EOAUTH2' }, 'login'],
  [{ response: { statusCode: 401 }, status: 600 }, 'login'],
])('the error %j is classified as %s', (error, meaning) => {
  expect(meaningOf(error)).toBe(meaning);
});
