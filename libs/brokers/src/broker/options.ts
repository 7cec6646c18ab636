import { installAdvice, OptionPath, type Resolved, type Rule, secretLike, type Shape } from '../../../options/src';
import { BrokerOptionsError } from '../errors';

/**
 * Creates the rule for a broker's option `url`: one URL with one of the protocols, or a list of them. Errors don't show
 * the value, which may contain a password.
 */
export function serverUrlsRule(
  protocols: readonly string[],
  example: string,
): Rule<string | readonly string[], readonly URL[]> {
  const isUrl = (value: unknown): boolean => {
    const url = typeof value === 'string' && URL.canParse(value) ? new URL(value) : undefined;
    // With an unencoded `/`, `?` or `#` in the password, a part of the credentials would be taken for the host, and
    // logged.
    if (!url || `${url.pathname}${url.search}${url.hash}`.includes('@')) return false;
    return protocols.includes(url.protocol) && /^[^,]+$/.test(url.hostname);
  };
  const { read } = secretLike<string | readonly string[]>(
    (value) => (Array.isArray(value) ? value.length > 0 && value.every(isUrl) : isUrl(value)),
    `must be a URL that starts with ${protocols.map((protocol) => `${protocol}//`).join(' or ')}, or a list of them`,
    `Write, for example, ${example}, and percent-encode special characters`,
  );
  return { read: (value, at) => [read(value, at)].flat().map((url) => new URL(url)) };
}

/** Lists the hosts and ports of a broker's servers without credentials, for logs and the dashboard. */
export const formatServerAddresses = (servers: readonly URL[]): string => servers.map(({ host }) => host).join(', ');

/**
 * Validates the options of `rabbitMq()` or `jetStream()`, and fills in the defaults.
 *
 * @param subject the name of the function that was called, for error messages
 * @throws BrokerOptionsError
 */
export function readOptions<S extends Shape>(subject: string, shape: S, given: unknown): Resolved<S> {
  if (isBrokerClient(given)) throw unconfirmedClientError(`${subject}() takes options, such as { url }`, given);
  return new OptionPath(`${subject}()`, BrokerOptionsError).read(shape, given);
}

/** Whether a value is a `ClientProxy` of Nest, or a connection or channel of a broker's client library. */
export const isBrokerClient = (value: unknown): value is object =>
  ['emit', 'publish'].some((method) => typeof (value as Record<string, unknown> | undefined)?.[method] === 'function');

/**
 * Creates the error for a client that was passed instead of a broker or its options. The message explains that such a
 * client doesn't confirm that messages are stored.
 */
export const unconfirmedClientError = (rule: string, client: object): BrokerOptionsError =>
  new BrokerOptionsError(
    `${rule}; got a client (${client.constructor?.name}). A delivery may only succeed when the broker confirms that it has stored ` +
      "the message. Nest's ClientProxy, core NATS and Redis report success for messages that no queue takes. " +
      'Use rabbitMq({ url }) or jetStream({ url }). If messages may be lost, call the client from an ordinary channel.',
  );

/**
 * Creates the error for a broker's client library that didn't load, with advice on installing it. An application only
 * needs the packages of the broker that it uses.
 *
 * @throws the cause, unless it says that a package is missing
 */
export const missingClientError = (subject: string, packages: string, cause: unknown): BrokerOptionsError =>
  new BrokerOptionsError(`${subject}() needs its client. ${installAdvice(packages, cause)}.`, { cause });
