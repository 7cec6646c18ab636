import { BackchannelLogoutModule, BackchannelLogoutOptionsError } from 'nest-deliveries/backchannel-logout';
import { backchannelLogoutOptions } from '../../../libs/backchannel-logout/src/backchannel-logout.options';
import { type OptionTable, readOptionsOf } from '../option-table';

const issuer = 'https://accounts.example';
const never = (): never => {
  throw new Error('Not called at startup.');
};

export const backchannelLogoutTable: OptionTable = {
  of: 'BackchannelLogoutModule',
  names: [...Object.keys(backchannelLogoutOptions), 'deliveries'],
  errors: [BackchannelLogoutOptionsError],
  enough: { issuer, signingKeys: never, clientsOf: never },
  start: (options) => readOptionsOf(BackchannelLogoutModule.forRoot(options as never)),
  rows: {
    issuer: {
      takes: [issuer, `${issuer}/tenant`],
      required: true,
      secret: true,
      refuses: [
        ['http://accounts.example', 'got "http://accounts.example"'],
        [`${issuer}?a=b`, 'without query or fragment'],
        ['https://ada:hunter2@accounts.example', 'got "https://…@accounts.example"'],
      ],
    },
    deliveries: { takes: ['billing'], sense: ['some text'] },
    signingKeys: { takes: [never], required: true, sense: ['a function'] },
    clientsOf: { takes: [never], required: true, sense: ['a function'] },
  },
};
