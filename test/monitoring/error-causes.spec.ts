import { causeOf, errorInWords, isRefusedAddress, readFailure } from '../../libs/monitoring/src';

it.each([
  [[300, 399], 'redirect', 'receiver'],
  [[400, 406, 409, 412, 415, 422, 423, 424, 428], 'rejected', 'message'],
  [[413, '413:code'], 'too_large', 'message'],
  [[401, 403], 'unauthorized', 'either'],
  [[407], 'unauthorized', 'receiver'],
  [[402], 'status', 'either'],
  [[404, 405], 'not_found', 'either'],
  [[410], 'gone', 'receiver'],
  [[429], 'too_many', 'receiver'],
  [[408, 502, 503, 504, 520, 529], 'gateway', 'receiver'],
  [[500, 501, 505, 519, 530, 599], 'server_error', 'receiver'],
  [[299, 411, 421, 499, 600], 'status', 'receiver'],
])('classifies the statuses %j as %s, with the fault %s', (statuses, detail, fault) => {
  expect(statuses.map(readFailure)).toEqual(statuses.map(() => ({ cause: 'answer', detail, fault })));
});

it.each([
  [['dns:ENOTFOUND', 'timeout:resolve', 'ENOTFOUND', 'EAI_AGAIN'], 'dns', 'not_connected'],
  [['refused:private'], 'refused_address', 'not_connected'],
  [['connection-closed', 'ECONNRESET', 'EPIPE'], 'connection', 'closed'],
  [['timeout:connect', 'ECONNREFUSED', 'EHOSTUNREACH', 'ENETDOWN', 'ETIMEDOUT'], 'connection', 'not_connected'],
  [['UND_ERR_CONNECT_TIMEOUT', 'UND_ERR_SOCKET'], 'connection', 'not_connected'],
  [['timeout:response'], 'timeout', 'no_answer'],
  [['timeout'], 'timeout', 'not_connected'],
  [['CERT_HAS_EXPIRED'], 'tls', 'expired'],
  [['CERT_NOT_YET_VALID'], 'tls', 'not_yet_valid'],
  [['DEPTH_ZERO_SELF_SIGNED_CERT'], 'tls', 'self_signed'],
  [['ERR_TLS_CERT_ALTNAME_INVALID', 'HOSTNAME_MISMATCH'], 'tls', 'wrong_name'],
  [['UNABLE_TO_VERIFY_LEAF_SIGNATURE', 'UNABLE_TO_GET_ISSUER_CERT'], 'tls', 'incomplete_chain'],
  [['SELF_SIGNED_CERT_IN_CHAIN', 'UNABLE_TO_GET_ISSUER_CERT_LOCALLY'], 'tls', 'untrusted'],
  [['CERT_UNTRUSTED', 'CERT_REJECTED', 'INVALID_CA'], 'tls', 'untrusted'],
  [['ERR_SSL_WRONG_VERSION_NUMBER', 'ERR_SSL_PACKET_LENGTH_TOO_LONG'], 'tls', 'plain_http'],
  [['ERR_SSL_UNSUPPORTED_PROTOCOL', 'EPROTO'], 'tls', 'handshake'],
  [['CERT_REVOKED', 'ERR_TLS_DH_PARAM_SIZE', 'UNABLE_TO_GET_CRL'], 'tls', 'other'],
  [['INVALID_PURPOSE', 'PATH_LENGTH_EXCEEDED'], 'tls', 'other'],
  [['response-too-large'], 'other', 'closed'],
  [['aborted', 'withdrawn', 'crashed', 'message_deleted'], 'other', 'interrupted'],
  [['storage_key_missing', 'seal_broken', 'format_failed'], 'other', 'interrupted'],
  [['endpoint_disabled'], 'other', 'disabled'],
  [['unknown_product'], 'other', 'not_connected'],
])('classifies the errors %j as %s: %s', (errors, cause, detail) => {
  expect(errors.map(readFailure)).toEqual(errors.map(() => ({ cause, detail, fault: 'receiver' })));
});

it('explains network errors before their code, and knows a channel’s errors for a disabled receiver', () => {
  const errors = ['ENOTFOUND', 'refused:private', 'EPIPE', 'EPROTO', 'timeout', '503'];
  expect(errors.filter((error) => errorInWords(error).endsWith(` (${error})`))).toEqual(errors.slice(0, 4));
  expect(causeOf('410', ['410'])).toBe('disabled');
});

it.each([
  [
    ['450', '550', '554', 'invalid_email', 'smtputf8_unsupported'],
    ['email.handlers', 'email'],
  ],
  [['400', '422:300', '501'], ['email.handlers']],
  [['451', '555', '500', '5500'], []],
])('the errors %j mean a refused address in the channels %j', (errors, channels) => {
  for (const error of errors) {
    expect(['email.handlers', 'email'].filter((channel) => isRefusedAddress(channel, error))).toEqual(channels);
  }
});
