// An id that belongs to another tenant creates an endpoint under a new id. An error would reveal that it exists.
import { v7 as uuidv7 } from 'uuid';
import type { Duration } from '../../../../deliveries/src';
import { dayMs, dropsUnusedSecret } from '../../../../utils/src';
import { checkNewId, checkSchemes, readSettings } from '../endpoint/check-endpoint';
import { toEndpointView, type EndpointStore, type StoredEndpoint } from '../endpoint/endpoint-store';
import type {
  CreatedEndpoint,
  EndpointChanges,
  NewEndpoint,
  Repeatable,
  WebhookEndpoint,
} from '../endpoint/endpoint-views';
import { refuseFixedChanges, refuseOtherStatus } from '../endpoint/fixed-fields';
import { headersAfterUpdate } from '../endpoint/kept-headers';
import { readHeaders } from '../endpoint/read-headers';
import {
  canReplace,
  type EndpointScheme,
  newSecret,
  type SecretOrigin,
  rotateSecrets,
  findRepeatedRotation,
  secretRepeatWindowMs,
  type ShownSecrets,
  revealSecret,
} from '../endpoint/secrets';
import { dropsTypes, storedSubscription } from '../catalog/subscription';
import { WebhookInputError, WebhookStateError } from '../../core/errors';
import { read } from '../../core/read';
import { idempotentCallDigest, hashValues } from './repeats';
import type { TenantScope } from './tenant-scope';

/** The longest time for which old secrets may keep signing after a rotation. */
const maxOverlapMs = 30 * dayMs;

/**
 * Validates and stores a tenant's new endpoint. If an earlier call with the same id or idempotency key created it,
 * returns that endpoint instead.
 */
export async function createEndpoint(scope: TenantScope, given: NewEndpoint): Promise<CreatedEndpoint> {
  const { parts, tenant } = scope;
  const settings = readSettings({ ...given, url: given?.url ?? '' }, parts.rules);
  const { url, eventTypes = '*', metadata = {}, description = null, perSecond = null, ordered = false } = settings;
  refuseOtherStatus(given, 'enabled');
  const format = parts.formats.choose(given.format);
  const schemes = chooseSchemes(given, parts.formats.has(format, 'headers'));
  // A new endpoint has no stored header values that `true` could keep.
  const headers = readHeaders(settings.headers ?? {}, false);
  const call = idempotentCallDigest(given, tenant, 'create');
  const origin = call === undefined ? undefined : { call, settings: hashValues(settings, schemes, given.secret) };
  const secret = { ...newSecret(schemes, given.secret, scope.limited), ...(origin && { origin }) };
  if (schemes.length > 0 && !scope.limited) parts.warnings.checkImportedSecret(given.secret);
  const existing = given.id === undefined ? undefined : await findExistingEndpoint(scope, given.id, origin);
  if (existing) return existing;
  const withFormat = format === undefined ? {} : { format: { name: format, metadata } };
  parts.examples.checkSecret({ tenant, url, ...withFormat }, secret.text);
  await scope.takePermit('changes');
  const values = {
    event_types: storedSubscription(eventTypes),
    description,
    metadata,
    per_second: perSecond,
    ordered,
    content: { url, headers, secrets: [secret], ...withFormat },
  };
  const claimed = given.id === undefined && call !== undefined ? await parts.repeats.claim(tenant, call) : undefined;
  const id = given.id === undefined ? (claimed?.id ?? uuidv7()) : checkNewId(given.id);
  const insert = (endpointId: string): ReturnType<EndpointStore['insert']> =>
    scope.runExclusive(() =>
      parts.store.insert({ id: endpointId, tenant }, schemes, values, parts.maxPerTenant, scope.origin),
    );
  let row = await insert(id);
  if (typeof row === 'string' && (given.id !== undefined || claimed)) {
    // A concurrent call may have created it.
    const created = await findExistingEndpoint(scope, id, origin);
    if (created) return created;
    // The id belongs to another tenant, which this one must not learn.
    if (row === 'taken') row = await insert(uuidv7());
  }
  if (typeof row !== 'string') {
    return {
      endpoint: toEndpointView(row, values.content, parts.disableAfterMs),
      secrets: revealSecret(secret, schemes),
      existed: false,
    };
  }
  throw new WebhookStateError(`There are ${parts.maxPerTenant} endpoints, which is the limit. Remove one first.`);
}

/**
 * Validates the signature schemes of a new endpoint. The list is empty if its format signs the requests.
 *
 * @param hasOwnSignature whether the endpoint's format has `headers`
 * @throws WebhookInputError
 */
function chooseSchemes({ schemes }: NewEndpoint, hasOwnSignature: boolean): readonly EndpointScheme[] {
  if (!hasOwnSignature) return checkSchemes(schemes ?? ['standard']);
  // An empty list is what such an endpoint shows, so a copy of one has it.
  if (schemes === undefined || schemes === null || (Array.isArray(schemes) && schemes.length === 0)) return [];
  throw new WebhookInputError(
    'list of schemes',
    "left out, because the endpoint's format signs its requests",
    'schemes',
  );
}

/**
 * Returns the endpoint that an earlier `create` stored under this id, if any. Only a recent repeat of that call gets
 * the secrets again.
 *
 * @throws WebhookStateError if the idempotency key was used with other settings
 */
async function findExistingEndpoint(
  scope: TenantScope,
  id: string,
  origin: SecretOrigin | undefined,
): Promise<CreatedEndpoint | undefined> {
  const found = await scope.runExclusive(() => scope.parts.store.find(scope.tenant, checkNewId(id)));
  if (!found) return undefined;
  const { row, content } = found;
  const newestSecret = content?.secrets[0];
  const isSameCall = origin !== undefined && newestSecret?.origin?.call === origin.call;
  const secret = isSameCall ? newestSecret : undefined;
  if (secret && secret.origin?.settings !== origin?.settings) {
    throw new WebhookStateError(
      'An endpoint with other settings was created with this idempotency key. Use a new key.',
    );
  }
  const isRepeat = secret && row.now - row.created_at.getTime() < secretRepeatWindowMs;
  return {
    endpoint: toEndpointView(row, content, scope.parts.disableAfterMs),
    secrets: isRepeat ? revealSecret(secret, row.schemes) : {},
    existed: true,
  };
}

export async function updateEndpoint(
  scope: TenantScope,
  id: string,
  changes: EndpointChanges,
): Promise<WebhookEndpoint> {
  const settings = readSettings(changes, scope.parts.rules);
  await scope.takePermit('changes');
  const { url, eventTypes, metadata, description, perSecond, ordered } = settings;
  let newContent: StoredEndpoint['content'];
  let oldSubscription: readonly string[] = [];
  const row = await scope.updateEndpoint(id, (old, content) => {
    refuseFixedChanges(settings, toEndpointView(old, content, scope.parts.disableAfterMs));
    oldSubscription = old.event_types;
    const format = content.format && { ...content.format, metadata: metadata ?? content.format.metadata };
    newContent = {
      ...content,
      url: url ?? content.url,
      headers: headersAfterUpdate(settings, content),
      ...(format && { format }),
    };
    return {
      event_types: eventTypes === undefined ? old.event_types : storedSubscription(eventTypes),
      description: description === undefined ? old.description : description,
      metadata: metadata ?? old.metadata,
      per_second: perSecond === undefined ? old.per_second : perSecond,
      ordered: ordered ?? old.ordered,
      content: newContent,
    };
  });
  // A running recovery has chosen its messages by the old subscription.
  if (dropsTypes(oldSubscription, row.event_types)) await scope.runExclusive(() => scope.parts.recoveries.stop(row));
  return toEndpointView(row, newContent, scope.parts.disableAfterMs);
}

/**
 * Gives an endpoint a new secret, and returns it. Old secrets keep signing for `overlap`.
 *
 * @param replaces the id of the secret that the caller has seen, if the caller wants that checked
 */
export async function rotateSecret(
  scope: TenantScope,
  id: string,
  overlap: Duration,
  replaces: string | undefined,
  options: Repeatable & Pick<NewEndpoint, 'secret'>,
): Promise<ShownSecrets> {
  const overlapMs = read.duration(overlap, 'overlap');
  if (overlapMs > maxOverlapMs) {
    throw new WebhookInputError('overlap', "a duration of at most 30 days, such as '1d'", 'overlap');
  }
  const { secret } = options;
  const call = idempotentCallDigest(
    options,
    scope.tenant,
    'rotate',
    overlapMs,
    ...(secret === undefined ? [] : [secret]),
  );
  await scope.takePermit('changes');
  let revealedSecrets: ShownSecrets = {};
  await scope.updateEndpoint(id, (row, content) => {
    const repeatedSecret = findRepeatedRotation(content.secrets, call, row.now);
    if (repeatedSecret) {
      revealedSecrets = revealSecret(repeatedSecret, row.schemes);
      return { ...row, content };
    }
    if (replaces !== undefined && !canReplace(content.secrets, replaces, overlapMs, row.now)) {
      throw new WebhookStateError('The secret has been rotated in the meantime. Rotate again to get a new one.');
    }
    const next = newSecret(row.schemes, secret, scope.limited);
    scope.parts.examples.checkSecret({ ...row, ...content }, next.text);
    const rotation = { next, overlapMs, dropsUnused: dropsUnusedSecret in options, call };
    const secrets = rotateSecrets(content.secrets, row.schemes, rotation, row.now);
    revealedSecrets = revealSecret(secrets[0], row.schemes);
    return { ...row, content: { ...content, secrets } };
  });
  return revealedSecrets;
}
