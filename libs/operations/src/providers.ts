import type { Provider, Type } from '@nestjs/common';
import { AuditTrail } from './reading/audit/audit';
import { OperationRunner } from './changing/background/operation-runner';
import { Operations } from './changing/background/operations';
import { UnknownNames } from './changing/background/unknown-names';
import { ChannelList } from './judging/overview/channel-list';
import { Charts } from './judging/overview/chart';
import { DatabaseClock } from './core/database-clock';
import { RecentOutages } from './judging/overview/recent-outages';
import { DeliveryDrainer } from './delivery-drainer';
import { DeliveryOperations } from './delivery-operations';
import { Descriptions } from './reading/describe/descriptions';
import { ReceiverFinder } from './reading/describe/receiver-finder';
import { MessageSearch } from './reading/search/message-search';
import { RevivableChannels } from './reading/channels/revivable-channels';
import { Doctor } from './judging/doctor/doctor';
import { Failures } from './reading/failures/failures';
import { DeliveryFinder } from './reading/list/delivery-finder';
import { RecipientShapes } from './reading/list/recipient-shapes';
import { OneDelivery } from './changing/immediate/one-delivery';
import { Pauses } from './changing/immediate/pauses';
import { HandlerTable } from './judging/handlers/handler-table';
import { HandlerList } from './reading/processes/handler-list';
import { Processes } from './changing/immediate/processes';
import { ProgressReader } from './reading/progress/progress-reader';
import { ReplayPlanner } from './changing/replay/replay-planner';
import { ReplaySteps } from './changing/replay/replay-steps';
import { Replays } from './changing/background/replays';
import { EventSchedules } from './changing/immediate/event-schedules';
import { Schedules } from './changing/immediate/schedules';
import { QueueWatch } from './judging/situation/facts/queue-watch';
import { ReceiverList } from './judging/overview/receiver-list';
import { Search } from './reading/search/search';
import { SendNow } from './changing/immediate/send-now';
import { QueueState } from './judging/situation/queue-state';
import { ReceiverNames } from './reading/describe/receiver-names';
import { Stories } from './reading/story/stories';
import { StoryPlaces } from './reading/story/story-places';
import { SituationGauge } from './judging/situation/situation-gauge';
import { Situations } from './judging/situation/situations';
import { StuckReceivers } from './judging/situation/facts/stuck-receivers';
import { StoredSpellings } from './reading/search/stored-spellings';
import { Waits } from './reading/wait/waits';
import { ChannelNames } from './reading/channels/channel-names';

/** The Nest providers of this library. Applications can inject the `exported` ones. */
export const operationsProviders: { readonly exported: readonly Type[]; readonly internal: readonly Provider[] } = {
  exported: [Doctor, DeliveryOperations, DeliveryDrainer],
  internal: [
    OneDelivery,
    DeliveryFinder,
    Failures,
    RecipientShapes,
    ChannelNames,
    ChannelList,
    Charts,
    DatabaseClock,
    RecentOutages,
    ReceiverList,
    Descriptions,
    ReceiverFinder,
    MessageSearch,
    Search,
    StoredSpellings,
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
    EventSchedules,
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
  ],
};
