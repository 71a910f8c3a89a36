/** Bugs that are planted in shared/replication. The simulation must detect each of them. */
import { messageOf } from '../../../shared/errors.ts';
import { type Catch, loadEdited } from '../mutants.ts';
import { PRODUCTION, type Protocol } from './protocol.ts';
import { runHistory } from './run.ts';

const ROOT = new URL('../../../shared/replication/', import.meta.url).href;

export type Mutant = Readonly<{
  /** Starts with the number of the rule that the bug breaks. */
  name: string;
  file: string;
  /** A seed that detects the bug. The test starts its search there. */
  seed: number;
  /** A string that occurs exactly once in the file, its replacement, and the file if it is another one. */
  edits: readonly (readonly [find: string, replace: string, file?: string])[];
}>;

export const MUTANTS: readonly Mutant[] = [
  {
    name: '1: promotes without asking',
    file: 'decide.ts',
    seed: 3069,
    edits: [
      [
        "{ ask: 'confirm', command: 'promote' };\n  return observed",
        "{ command: 'promote' };\n  return observed",
      ],
    ],
  },
  {
    name: '1: ignores the epoch',
    file: 'transitions.ts',
    seed: 22,
    edits: [['if (epoch !== record.epoch)', 'if (epoch > record.epoch)']],
  },
  {
    name: '2: resumes writes without a commit',
    file: 'decide.ts',
    seed: 5,
    edits: [["{ ask: 'fence', exitCode:", '{ exitCode:']],
  },
  {
    name: '2: keeps the fenced peer current',
    file: 'transitions.ts',
    seed: 2,
    edits: [['current: record.formatted ? [nodeId] : [], ', '']],
  },
  {
    name: '2: lets a deposed primary continue',
    file: 'decide.ts',
    seed: 335,
    edits: [
      [
        'resource === undefined) return { exitCode: 1 }',
        'resource === undefined) return { exitCode: 4 }',
      ],
    ],
  },
  {
    name: '3: takes over without closing the link',
    file: 'decide.ts',
    seed: 160,
    edits: [["closed ? { ask: 'take-over' } : { command: 'disconnect' }", "{ ask: 'take-over' }"]],
  },
  {
    name: "3: fails over without the successor's proposal",
    file: 'plan.ts',
    seed: 12,
    edits: [
      [
        'return successor === record.successor ? undefined : { successor };',
        "return successor === '' ? undefined : { primary: peer, current: [peer] };",
      ],
    ],
  },
  {
    name: '3: fails over to a copy that is not current',
    file: 'transitions.ts',
    seed: 339,
    edits: [
      ['record.successor !== nodeId || !isTrusted(record, nodeId)', 'false'],
      ['needed && isTrusted(record, peer)', 'needed', 'plan.ts'],
      ['!isTrusted(record, nodeId) || resource.disk', 'resource.disk', 'decide.ts'],
    ],
  },
  {
    name: '3: keeps the secret in a failover',
    file: 'transitions.ts',
    seed: 12,
    edits: [
      ["successor: '', leaving: '', secret: newSecret() };", "successor: '', leaving: '' };"],
    ],
  },
  {
    name: '4: resumes frozen writes before detaching the disk',
    file: 'decide.ts',
    seed: 865,
    edits: [["resource.suspended && resource.disk !== 'Diskless'", 'false']],
  },
  {
    name: '4: resumes frozen writes before killing the task',
    file: 'decide.ts',
    seed: 28,
    edits: [['if (observed.inUse) return', 'if (observed.inUse && !resource.suspended) return']],
  },
  {
    name: '5: rejoins a copy during its resync',
    file: 'decide.ts',
    seed: 1291,
    edits: [["if (connected && peerDisk === 'UpToDate') {", 'if (connected) {']],
  },
  {
    name: "5: accepts a secondary's report of a resync",
    file: 'transitions.ts',
    seed: 212,
    edits: [
      ["record.primary !== nodeId && record.primary !== ''", 'false'],
      ['return reports && isNews', 'return isNews', 'decide.ts'],
    ],
  },
  {
    name: '5: skips the commit if the peer is already fenced',
    file: 'decide.ts',
    seed: 353,
    edits: [
      [
        "{ ask: 'fence', exitCode:",
        "{ ...(isTrusted(record, peerOf(record, nodeId)) && { ask: 'fence' }), exitCode:",
      ],
    ],
  },
  {
    name: '6: promotes a Consistent copy alone',
    file: 'decide.ts',
    seed: 1138,
    edits: [
      ["if (disk !== 'UpToDate') {", "if (disk !== 'UpToDate' && disk !== 'Consistent') {"],
      ["!claimed || resource.disk !== 'UpToDate'", '!claimed'],
      ["hasData = resource.disk === 'UpToDate'", 'hasData = true'],
    ],
  },
  {
    name: '6: hands over from a secondary without a disk',
    file: 'decide.ts',
    seed: 37,
    edits: [
      [
        "resource.role === 'Primary' && connected && peerDisk === 'UpToDate'",
        "resource.role === 'Secondary'",
      ],
    ],
  },
  {
    name: '6: attaches a failed disk under a running task',
    file: 'decide.ts',
    seed: 376,
    edits: [
      [
        "if (resource.role === 'Primary') return undefined;",
        "if (resource.role === 'Primary') return { command: 'attach' };",
      ],
      ["resource.peerDisk !== 'UpToDate';", "resource.connection !== 'Connected';"],
    ],
  },
  {
    name: '6: keeps a copy current after its disk has failed',
    file: 'decide.ts',
    seed: 296,
    edits: [
      ['if (peerIsBehind && ', 'if (false && '],
      ["return isTrusted(record, nodeId) ? { ask: 'stale' } : undefined;", 'return undefined;'],
      ["disk === 'Diskless' && !record.failed.includes(nodeId)", 'false'],
    ],
  },
  {
    name: '6: trusts the last current copy after it has failed',
    file: 'transitions.ts',
    seed: 3,
    edits: [['{ ...cancelled, unverified: true }', 'cancelled']],
  },
  {
    name: '6: trusts a restored record',
    file: 'transitions.ts',
    seed: 95,
    edits: [['nowMs),\n    unverified: true,', 'nowMs),']],
  },
  {
    name: '7: resumes writes while it waits for the managers',
    file: 'decide.ts',
    seed: 12,
    edits: [
      ["{ waiting: 'writes are frozen", "{ command: 'resume-io', waiting: 'writes are frozen"],
    ],
  },
  {
    name: '8: discards the current copy after a split brain',
    file: 'decide.ts',
    seed: 476,
    edits: [
      ['!record.current.includes(nodeId) && isTrusted(record, peer)', 'isTrusted(record, nodeId)'],
    ],
  },
  {
    name: '9: releases the volume while it is mounted',
    file: 'decide.ts',
    seed: 84,
    edits: [
      [
        'if (claimed || observed.inUse || resource.suspended) return undefined;',
        "if (claimed) return undefined;\n  if (observed.mounted) return { ask: 'release' };",
      ],
    ],
  },
  {
    name: "10: replaces a copy without the other copy's confirmation",
    file: 'plan.ts',
    seed: 492,
    edits: [
      [
        'return leaving === record.leaving ? undefined : { leaving };',
        "const rest = without(record.copies, leaving);\n  return leaving === '' ? undefined : { copies: rest, current: rest, obsolete: [...record.obsolete, leaving] };",
      ],
    ],
  },
  {
    name: '10: deletes a copy on an outdated record',
    file: 'decide.ts',
    seed: 1277,
    edits: [["ask: 'confirm-deletion', ", '']],
  },
  {
    name: '11: formats without asking',
    file: 'decide.ts',
    seed: 574,
    edits: [["ask: 'confirm', command: 'format'", "command: 'format'"]],
  },
  {
    name: '11: grows without extending the backing store',
    file: 'decide.ts',
    seed: 7,
    edits: [['observed.backingBytes < record.sizeBytes', 'observed.backingBytes < 0']],
  },
  {
    name: '11: waits for a lost copy before it grows',
    file: 'plan.ts',
    seed: 1,
    edits: [['return hasSpace ? {', 'return false ? {']],
  },
  {
    name: '11: connects a returning copy at its old size',
    file: 'decide.ts',
    seed: 1,
    edits: [["disk === 'Diskless' || suspended ||", "disk !== 'UpToDate' || suspended ||"]],
  },
  {
    name: '11: resizes a returning copy without extending its store',
    file: 'decide.ts',
    seed: 1,
    edits: [['observed.backingBytes < minimumSize(record)', 'false']],
  },
  {
    name: '11: resizes during a resync',
    file: 'decide.ts',
    seed: 1,
    edits: [["connection === 'StandAlone' ? 'resize-alone' : 'disconnect'", "'resize-alone'"]],
  },
  {
    name: '11: resizes a device to the size of a restored record',
    file: 'decide.ts',
    seed: 1,
    edits: [
      [
        "connection === 'Connected' ? record.sizeBytes :",
        "connection === 'Connected' ? Infinity :",
      ],
    ],
  },
  {
    name: '11: resizes a larger device to the minimum size',
    file: 'decide.ts',
    seed: 7,
    edits: [
      [
        'sizeBytes >= minimumSize(record)',
        'sizeBytes === minimumSize(record) || !record.capacityBytes',
      ],
    ],
  },
  {
    name: '12: connects to a replaced copy after a restore',
    file: 'decide.ts',
    seed: 1458,
    edits: [['!connects || lastPeer === undefined', 'true']],
  },
];

/** Returns the first seed from `firstSeed` on that detects the mutant. */
export async function catchMutant(
  bug: Mutant,
  firstSeed: number,
  seeds: number,
): Promise<Catch | undefined> {
  const edits = bug.edits.map(([find, replace, file = bug.file]) => ({ file, find, replace }));
  const protocol: Protocol = { ...PRODUCTION };
  for (const [file, own] of Map.groupBy(edits, (edit) => edit.file)) {
    Object.assign(protocol, await loadEdited(bug.name, own, file, ROOT));
  }
  for (let seed = firstSeed; seed < firstSeed + seeds; seed++) {
    try {
      runHistory(seed, protocol);
    } catch (error) {
      return { seed, why: messageOf(error) };
    }
  }
  return undefined;
}
