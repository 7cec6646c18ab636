import type { MigrationStep } from 'nest-deliveries/migrations';
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { functionFiles } from '../../migrations/deliveries/functions.generated';
import { migrationSteps } from '../../migrations/deliveries/steps';
import { type Release, releases } from '../support/releases/checkout';
import { fixtureFile, readFixture } from './support/fixture';

const frozenStatementsOf = (step: MigrationStep): readonly string[] => step.up('"deliveries"');

const digestOf = (value: unknown): string =>
  createHash('sha256').update(JSON.stringify(value)).digest('hex').slice(0, 32);

/** The release up to which the steps are frozen, and the digest of its files in migrations/functions. */
const frozenAt = { release: '3.0.0', functions: '560da31936137636445cf9833d9c36cf' };

/**
 * Version, name and digest of the SQL of every released step. Never change a line: databases that have this version
 * won't run it again. Write another migration instead.
 */
const frozen: string[] = [
  '1 DeliveriesCreateQueue1764460800000 eb92dbee7ccb49b1bcbc66c2a4848943',
  '2 DeliveriesCreateWebhooks1764547200000 cd31ba4c226a597c1e983ad321b8aa34',
  '3 DeliveriesAddOperators1764633600000 369ddfb7b41957f598c985adb3f44fd1',
  '4 DeliveriesUpgradeFirstLayout1764720000000 d68ae6cd21d10a4ed857dfd8b30569be',
  '5 DeliveriesPublishInOneCall1764806400000 4cafb25d1383ed0366f40b25dc70f0ae',
  '6 DeliveriesAddExtraAttempts1764979200000 44fa51f4c0924721d029a4794fc55e46',
  '7 DeliveriesIndexReadyDeliveries1765065600000 ba068834b7b86f04f549a274d1a03a0c',
  '8 DeliveriesCreateInbox1765238400000 ba436126f0e62fe4d9a147e9cf8e4758',
  '9 DeliveriesRecordInFunctions1765411200000 4bdc98877922935dac1b631f153225d8',
  '10 DeliveriesAddAttemptDetails1765497600000 13814f04390b9250e4eecd3b55b54231',
  '11 DeliveriesPublishOneMessage1765584000000 929b5999a8ed7bc3780f9c30369cb9e2',
  '12 DeliveriesAddSearch1765670400000 5f3da012f6e17d0e54d2054ce810cda1',
  '13 DeliveriesOrderWebhooks1765756800000 96601f60a38e0771daeb5c96bf5c35bb',
  '14 DeliveriesAddSenders1765843200000 16c3bc841fa9f8deeabbf3a881272c09',
  '15 DeliveriesStampIdentity1765929600000 de7ecf2748282bb8a8117a5c97761ec9',
  '16 DeliveriesRecognizeStorageKeys1766016000000 055876ef95d7e8db3ae3a2a368124d96',
  '17 DeliveriesCommitInTwoPhases1766102400000 7bf9d8e9c1f881c0bb63781faa4e9465',
  '18 DeliveriesAddStories1766188800000 00a31913085ee4a0c36b6ca532655c83',
  '19 DeliveriesKeepThrownErrors1766275200000 4dde12d47551c92cf665932083cb410f',
  '20 DeliveriesStoreTroubles1766361600000 2a555b9949c1d6585f77756e44e74eb5',
  '21 DeliveriesBoundLookups1766448000000 08cb191a088497c3bfefaa0444b47635',
  '22 DeliveriesAddSubscriptions1766534400000 fc788dc23b57d064bdc303b5b49998bb',
  '23 DeliveriesAddReplays1766620800000 944050420dad13a836f1d849d6201715',
  '24 DeliveriesAddWorkerFunctions1766707200000 4f53cda18c2baa0c0354bb5f9a3ecbe5',
  '25 DeliveriesAddEventRetention1766793600000 c0bdb66c483627070eb5500424267705',
  '26 DeliveriesSupplyEmptyPayloads1766880000000 1f9badabb07aa085c8a9d45e36a54593',
  '27 DeliveriesReportShutdownHooks1766966400000 45e956f0e5eb7a0f7b9f6ba8a5e830e4',
  '28 DeliveriesKeepCommitOrder1767052800000 baaee7fa3bea9d023a6c7785dc7160e8',
  '29 DeliveriesAddWorkerFunctions1767139200000 4f53cda18c2baa0c0354bb5f9a3ecbe5',
  '30 DeliveriesTrackBacklogs1767225600000 ffe7ec6f95e91aad232fba11bc85a5be',
  '31 DeliveriesStoreRuns1767312000000 ff2f86fd0e2899f7137f5f68024bb169',
  '32 DeliveriesAddWorkerFunctions1767398400000 4f53cda18c2baa0c0354bb5f9a3ecbe5',
  '33 DeliveriesKeepFailureStreaks1767484800000 1ba44138f1292276f145ea446e5e9c2d',
  '34 DeliveriesAddSchedules1767571200000 3c9c93fabc57301fb9d24c938c56c902',
  '35 DeliveriesRecordWithLeases1767657600000 2c556981d5f7d297164483fb414fb9ca',
  '36 DeliveriesAddWorkerFunctions1767744000000 4f53cda18c2baa0c0354bb5f9a3ecbe5',
  '37 DeliveriesOrderReactions1767830400000 d570ec8f91d080ad2a73c3e5717269ea',
  '38 DeliveriesStoreOutputs1767916800000 f9db1e0714a75b9d3407c5cb658274f9',
  '39 DeliveriesMarkRetiredHandlers1768003200000 2805b429e6c208103f47da7363edbabe',
  '40 DeliveriesAddWorkerFunctions1768089600000 4f53cda18c2baa0c0354bb5f9a3ecbe5',
  '41 DeliveriesAddScheduleSwitches1768176000000 7cdb40e3904c934add27566f8db9b373',
  '42 DeliveriesAddSeats1768262400000 9b7e043be2524e340797e3e5ae2f0aa6',
  '43 DeliveriesNoteBacklogsInOnePass1768348800000 af0b17c1079d34532d3dce451864fa1d',
  '44 DeliveriesVacuumHistoryEarlier1768435200000 02ca27069101d8989e297ef69630e453',
  '45 DeliveriesReplaceWorkerFunctions1768521600000 021cd9068686c2b218359ba6f0c5fa28',
  '46 DeliveriesAddLearnedRates1768608000000 5c13291b3a0d154a82fe3444a19d3d67',
  '47 DeliveriesQueueEmails1768694400000 017a1c021e758fd9af09a69bde840ad9',
  '48 DeliveriesAddPacedLanes1768780800000 9ae76e203c90c0a140ea033300826200',
  '49 DeliveriesDeleteByPrimaryKeys1768867200000 25fe99635467ef1e8eef676abe5027ce',
  '50 DeliveriesStoreEmailProgress1768953600000 a2fe15d2486f166fe2e08aebb23480f4',
  '51 DeliveriesNoteBatchMembers1769040000000 c51f704e540ab3fd87247dcb828138a4',
  '52 DeliveriesReportEmailSenders1769126400000 731f5637e341d657268f98637e6290eb',
  '53 DeliveriesShareChecksOfPauses1769212800000 af931ba36220acd277501b655efa4920',
  '54 DeliveriesAnalyzeSooner1769299200000 f665c5ecda1dc9b86853f4aa92a81ad2',
  '55 DeliveriesAddPacedEndpoints1769385600000 734f22ded4d86a86966c1314d20d2805',
  '56 DeliveriesKeepEmailSubjects1769472000000 88bdac05dc161700ec63a10e79edd7d3',
  '57 DeliveriesCheckCallers1769558400000 68ee57a75ac634757e77507356bc8b7e',
  '58 DeliveriesRememberRepeats1769644800000 3aeb13c51e7195b92dd3fdbe94b8b5f3',
  '59 DeliveriesNoteRandomBackoffs1769731200000 9ec1c37cc009c31a4ff6a868ba23c38d',
  '60 DeliveriesNoteCatchUps1769817600000 cfe32e91e02f8e1e1c7fded636c0c159',
  '61 DeliveriesCountWaiting1769904000000 0fcf3781740b7aea7f216f20b61cf1af',
  '62 DeliveriesKeepExistingRoles1769990400000 16f6e725fb3897c006002c4644b13408',
  '63 DeliveriesOpenRepeatsToReaders1770076800000 2684ddef084098292a82ff064a4b72ca',
  '64 DeliveriesCountEarlyAttempts1770163200000 2ce657b6aab03d3fb929f2bf0647be1c',
  '65 DeliveriesCountDeliveryTimes1770249600000 825578ee74abe5dcf0772c2c2950b7f4',
  '66 DeliveriesConvertOldRows1770336000000 fb60a6d2e8217ee5271ceba944c0f6af',
  '67 DeliveriesRequireRecentProcesses1770422400000 3843d7f663f47f91709463d284127f1e',
  '68 DeliveriesReportRetentions1770508800000 f22226b1d863640f98598976811104e9',
  '69 DeliveriesRememberApplications1770595200000 aeb8b937699dc479035542d8b5771009',
  '70 DeliveriesFreeEndedKeys1770681600000 306bbaa47c20a1e9677786e52cbea615',
  '71 DeliveriesAddWaitlists1770768000000 92e72c75c974ba19dc5075dac398bb7a',
  '72 DeliveriesSharePayloads1770854400000 faa7e685b5979001b8f744d2d3879088',
  '73 DeliveriesKeyPurges1770940800000 f5396898cd325879ece77d64b62403cb',
  '74 DeliveriesKeyOldPurges1771027200000 e829429da5587252b8722e5d19927308',
  '75 DeliveriesFindLaterPurges1771113600000 02966c59fa0ec1f0f9e7ab3d2c5895a3',
  '76 DeliveriesSubscribeAutomatically1771200000000 dfe1dff6133dbe632dd6bea0cf00a982',
  '77 DeliveriesOrderDedupeKeys1771286400000 d5a419abcc9d3b36a45ae5e4fd569203',
  '78 DeliveriesConvertRowsOfOldProcesses1771372800000 b0ed3b7b6c5be3d36e6efac1d57a076e',
  '79 DeliveriesStoreEnvironment1771459200000 fe1985840d555f90dd0e02b0f9720482',
  '80 DeliveriesRememberEmailTransports1771545600000 2c6594ade0c0c639202222159ea3b3ca',
  '81 DeliveriesStoreEventSchedules1771718400000 8d30b060137aeaf52dafadc2f58d214c',
  '82 DeliveriesNoteRecordings1771804800000 be03e3ac7237d51b890ca82744fce6e1',
  '83 DeliveriesIndexReports1771891200000 6b80f9a6de934bc834e50ab38fd91c0a',
];

const lines = migrationSteps.map((step) => `${step.version} ${step.name} ${digestOf(frozenStatementsOf(step))}`);

it('no released step has changed', () => {
  expect(lines.slice(0, frozen.length)).toEqual(frozen);
});

it('a changed file of migrations/functions has a new step, without which no upgrade would install it', () => {
  const hasChanged = digestOf(functionFiles) !== frozenAt.functions;
  expect({ hasChanged, hasNewStep: lines.length > frozen.length }).not.toEqual({ hasChanged: true, hasNewStep: false });
});

it('a new release freezes its steps and its functions; copy them from the difference', () => {
  const { version } = JSON.parse(readFileSync(join(__dirname, '../../package.json'), 'utf8'));
  const released = { frozenAt: { release: version, functions: digestOf(functionFiles) }, frozen: lines };
  expect({ frozenAt, frozen }).toMatchObject(version === frozenAt.release ? {} : released);
});

it('versions are consecutive, and TypeORM runs them in the same order', () => {
  expect(migrationSteps.map(({ version }) => version)).toEqual(migrationSteps.map((_, index) => index + 1));
  const timestamps = migrationSteps.map(({ name }) => /\d{13}$/.exec(name)![0]);
  expect(timestamps).toEqual([...new Set(timestamps)].toSorted());
});

// Version 4 converts the tables of 0.1.0, which had other SQL.
const sinceFirstUpgrade = (Object.keys(releases) as Release[]).filter((release) => release !== '0.1.0');

/** Since 1.0.0, the script waits for a step's locks between its statements, with or without a condition. */
const lockWaits = /^(IF \(.*\n)?PERFORM set_config\('deliveries\.wait'.*\n\nWHILE .*\n(END IF;\n)?\n/gm;

/** The worker functions of 1.1.0 to 1.4.0, which no step creates any more. Some are formatted from shared lines. */
const workerFunctions =
  /^(EXECUTE format\(\$text\$)?CREATE FUNCTION "deliveries"\.worker_[^]*?^END \$\$(\n\$text\$, VARIADIC shared_lines\))?;\n\n/gm;

it.each(sinceFirstUpgrade)('the migrations are those that %s ran', (release) => {
  const ran = readFileSync(fixtureFile(release, 'sql'), 'utf8')
    .replaceAll(lockWaits, '')
    .replaceAll(workerFunctions, '')
    // The script is a block of PL/pgSQL, which has another word for a SELECT without a target.
    .replaceAll(/^PERFORM /gm, 'SELECT ');
  for (const { version, name } of readFixture(release).rows.schema_migrations!) {
    const step = migrationSteps[version - 1]!;
    expect(step.name).toBe(name);
    const record = `INSERT INTO "deliveries".schema_migrations (version, name) VALUES (${version},`;
    expect(ran).toContain([...frozenStatementsOf(step), record].join(';\n\n'));
  }
});
