import { severitiesWorstFirst, type Situation, situationKinds } from '../situation';
import { checksOmitted, type Finding } from './finding';
const harmsWorstFirst: readonly Situation['harm'][] = ['lost', 'at_risk', 'late', null];

/** Compares two findings so that the one that belongs in the dashboard's first line sorts first. */
export function worstFirst(a: Finding, b: Finding): number {
  return (
    severitiesWorstFirst.indexOf(a.severity) - severitiesWorstFirst.indexOf(b.severity) ||
    omittedChecksRank(a) - omittedChecksRank(b) ||
    pastRank(a) - pastRank(b) ||
    harmRank(a) - harmRank(b) ||
    handlerRank(a) - handlerRank(b) ||
    situationKinds.indexOf(a.kind) - situationKinds.indexOf(b.kind) ||
    affectedDeliveries(b) - affectedDeliveries(a)
  );
}

/** Sorts the warning about omitted checks after the problems that were found. */
const omittedChecksRank = ({ error }: Finding): number => (error === checksOmitted ? 1 : 0);

/** Sorts what is still going on before what has ended. */
const pastRank = ({ isOver }: Finding): number => (isOver ? 1 : 0);

/** Sorts warnings by their harm. Among other findings, crashes come first, because they cause the rest. */
function harmRank({ severity, harm = null, error }: Finding): number {
  if (severity === 'warning') return harmsWorstFirst.indexOf(harm);
  return error === 'crashed' ? 0 : 1;
}

/** Sorts warnings about handlers before those about other receivers, since only the application's team can fix them. */
const handlerRank = ({ severity, handler }: Finding): number => (severity === 'warning' && handler ? 0 : 1);

const affectedDeliveries = ({ waiting = 0, failed = 0, blocked = 0 }: Finding): number => waiting + failed + blocked;
