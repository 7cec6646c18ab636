import type { Provider, Type } from '@nestjs/common';
import { AuditTrail } from './change/audit';
import { OperationRunner } from './background/operation-runner';
import { Operations } from './background/operations';
import { UnknownNames } from './background/unknown-names';
import { ChannelList } from './overview/channel-list';
import { Charts } from './overview/chart';
import { DeliveryDrainer } from './delivery-drainer';
import { DeliveryOperations } from './delivery-operations';
import { deprecatedProviders } from './deprecated/deprecated-operations';
import { Descriptions } from './describe/descriptions';
import { EmailRecipientReader } from './describe/email-recipients';
import { ReceiverFinder } from './describe/receiver-finder';
import { MessageSearch } from './find/message-search';
import { RevivableChannels } from './change/revivable-channels';
import { Doctor } from './doctor/doctor';
import { Failures } from './failures/failures';
import { DeliveryFinder } from './find/delivery-finder';
import { RecipientShapes } from './find/recipient-shapes';
import { OneDelivery } from './change/one-delivery';
import { Pauses } from './change/pauses';
import { HandlerTable } from './handlers/handler-table';
import { HandlerList } from './processes/handler-list';
import { Processes } from './processes/processes';
import { ProgressReader } from './progress/progress-reader';
import { ReplayPlanner } from './replay/replay-planner';
import { ReplaySteps } from './replay/replay-steps';
import { Replays } from './replay/replays';
import { Schedules } from './schedule/schedules';
import { QueueWatch } from './situation/facts/queue-watch';
import { ReceiverList } from './overview/receiver-list';
import { Search } from './find/search';
import { SendNow } from './change/send-now';
import { QueueState } from './situation/queue-state';
import { ReceiverNames } from './situation/facts/receiver-names';
import { Stories } from './story/stories';
import { StoryPlaces } from './story/story-places';
import { SituationGauge } from './situation/situation-gauge';
import { Situations } from './situation/situations';
import { StuckReceivers } from './situation/facts/stuck-receivers';
import { Waits } from './wait/waits';

/** The Nest providers of this library. Applications can inject the `exported` ones. */
export const operationsProviders: { readonly exported: readonly Type[]; readonly internal: readonly Provider[] } = {
  exported: [Doctor, DeliveryOperations, DeliveryDrainer],
  internal: [
    OneDelivery,
    DeliveryFinder,
    Failures,
    RecipientShapes,
    ChannelList,
    Charts,
    ReceiverList,
    Descriptions,
    EmailRecipientReader,
    ReceiverFinder,
    MessageSearch,
    Search,
    StoryPlaces,
    Stories,
    RevivableChannels,
    SendNow,
    Operations,
    UnknownNames,
    OperationRunner,
    HandlerList,
    HandlerTable,
    Processes,
    ReplayPlanner,
    ReplaySteps,
    Replays,
    Schedules,
    Pauses,
    QueueState,
    ReceiverNames,
    StuckReceivers,
    Situations,
    SituationGauge,
    AuditTrail,
    QueueWatch,
    Waits,
    ProgressReader,
    ...deprecatedProviders,
  ],
};
