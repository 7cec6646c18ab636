import {
  signStandard,
  StandardPrivateKey,
  StandardPublicKey,
  WebhookInputError,
  WebhookSignatureError,
  WebhookVerifier,
} from 'nest-deliveries/webhooks';

// `v2a` signs the endpoint's id too. `WebhookAsymmetricSigner` of standardwebhooks 1.4.2 has made this signature for `ep_1`.
const v2a = 'v2a,zYJDMCam7A5ne+6OSzCxjsUrF6w4VEIkbgYOLcsIqUpLk8l959Biai8VafrmkGCZPRmqtLPg9z+qCd8tUx4dCg==';
const privateKey = new StandardPrivateKey(`whsk_${Buffer.alloc(32, 9).toString('base64')}`);
const message = { id: 'msg_1', timestamp: 1_790_000_000, body: Buffer.from('{"type":"order.paid"}') };
const headers = signStandard([privateKey], message);
const v1a = headers['webhook-signature']!;

const plain = new StandardPublicKey(privateKey.publicKey);
const keyOf = (endpointId: string | undefined) => new StandardPublicKey(privateKey.publicKey, { endpointId });

function accepts(standard: StandardPublicKey[], signature: string, body = message.body): boolean {
  const rawHeaders = Object.entries({ ...headers, 'webhook-signature': signature }).flat();
  try {
    return (
      new WebhookVerifier('partner', { standard }).verify(rawHeaders, body, message.timestamp * 1_000).id === 'msg_1'
    );
  } catch (error) {
    if (error instanceof WebhookSignatureError) return false;
    throw error;
  }
}

it.each([
  ['accepts', 'v2a with the id of the endpoint', [keyOf('ep_1')], v2a],
  ['accepts', 'v2a with a pasted id', [keyOf(' ep_1\n')], v2a],
  ['accepts', 'v2a with both keys', [plain, keyOf('ep_1')], v2a],
  ['accepts', 'v1a with both keys', [plain, keyOf('ep_1')], v1a],
  ['accepts', 'v1a beside a v2a that it has no key for', [plain], `v2a,broken ${v1a}`],
  ['refuses', 'v2a for another endpoint', [keyOf('ep_2')], v2a],
  ['refuses', 'v2a without the id of the endpoint', [plain], v2a],
  ['refuses', 'v1a with a key for one endpoint', [keyOf('ep_1')], v1a],
  ['refuses', 'v1a that is labelled v2a', [plain, keyOf('ep_1')], v1a.replace('v1a', 'v2a')],
  ['refuses', 'v2a that is labelled v1a', [plain, keyOf('ep_1')], v2a.replace('v2a', 'v1a')],
])('%s %s', (does, _, keys, signature) => {
  expect(accepts(keys, signature)).toBe(does === 'accepts');
});

it('refuses v2a for another body', () => {
  expect(accepts([keyOf('ep_1')], v2a, Buffer.from('{}'))).toBe(false);
});

it.each([undefined, '', 'ep.1'])('refuses the endpointId %j', (endpointId) => {
  expect(() => keyOf(endpointId)).toThrow(WebhookInputError);
});
