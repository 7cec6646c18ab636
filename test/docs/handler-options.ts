import type { DiscoveryService } from '@nestjs/core';
import {
  type BatchHandlerOptions,
  DeliveryHandler,
  type DeliveryHandlerOptions,
  type Handled,
  scheduled,
} from 'nest-deliveries';
import { received } from 'nest-deliveries/webhooks';
import * as ts from 'typescript';
import { HandlerDefinitionError } from '../../libs/handlers/src/errors';
import { findHandlers } from '../../libs/handlers/src/find-handlers';
import { moduleNameToken } from '../../libs/queue/src';
import { commentOf, statementsOf } from './declarations';

type Option = keyof BatchHandlerOptions;

const validValues: Required<BatchHandlerOptions> = {
  name: 'example',
  transactional: true,
  isolation: 'SERIALIZABLE',
  orderingKey: () => null,
  latestOnly: () => null,
  dedupeKey: () => null,
  dedupeUntil: 'ended',
  keys: 'shared',
  delay: '1m',
  notBefore: () => null,
  tenant: () => null,
  priority: () => null,
  perSecond: 1,
  perSecondPerTenant: 1,
  lateAfter: '1h',
  recipient: () => null,
  sendTimeout: '1m',
  maxAttempts: 2,
  retry: ['1m'],
  maxAge: '1d',
  concurrency: 1,
  globalConcurrency: 1,
  module: 'billing',
  batchSize: 2,
  batchRetries: true,
};

/** Whether the check at startup accepts the option on a handler of this event. */
function isAccepted(event: Handled, option: Option): boolean {
  const needed = { name: 'example', transactional: true, batchRetries: false };
  const { tenant, latestOnly } = validValues;
  const besides = option === 'keys' && { tenant, latestOnly };
  const options: DeliveryHandlerOptions = { ...needed, ...besides, [option]: validValues[option] };
  class Example {
    @DeliveryHandler(event, options)
    handle(): void {}
  }
  const providers = [
    { token: moduleNameToken, instance: options.module },
    { instance: new Example(), isDependencyTreeStatic: () => true },
  ];
  const discovery = { getProviders: () => providers, getControllers: () => [] } as unknown as DiscoveryService;
  try {
    return findHandlers(discovery, { name: options.module }).has('example');
  } catch (error) {
    if (error instanceof HandlerDefinitionError && (besides || error.message.includes(option))) return false;
    throw error;
  }
}

/** The table of handler options with its head, from the comments of their types. */
export function handlerOptionCells(): string[][] {
  const members = statementsOf('libs/handlers/src/handler.decorator.ts')
    .filter(ts.isInterfaceDeclaration)
    .filter(({ name }) => name.text.endsWith('HandlerOptions'))
    .flatMap((options) => [...options.members]);
  const pickedForEmails = statementsOf('libs/email/src/channel/email-handler.decorator.ts')
    .filter(ts.isTypeAliasDeclaration)
    .find(({ name }) => name.text === 'Options')!
    .getText();
  const rows = members.map((member) => {
    const option = member.name!.getText() as Option;
    const [text, stated] = commentOf(member)
      .split(' Default: ')
      .map((part) => part.replace(/\.$/, ''));
    const applies = {
      emails: pickedForEmails.includes(`'${option}'`),
      inbox: isAccepted(received('stripe'), option),
      schedules: isAccepted(scheduled('@daily'), option),
    };
    const notFor = Object.entries(applies).flatMap(([kind, does]) => (does ? [] : [kind]));
    return [`\`${option}\``, stated ?? (option === 'name' ? 'required' : 'none'), text!, notFor.join(', ') || '–'];
  });
  return [['Option', 'Default', 'What it does', 'Not for'], ...rows];
}
