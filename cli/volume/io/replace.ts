// Asks the leader to replace the content of volumes, and follows the replacement.

import type {
  VolumeContentJson,
  VolumeReplacementJson,
} from '../../../shared/docker/api/volume-replacement.ts';
import { newId } from '../../../shared/ids.ts';
import { systemRandom } from '../../../shared/io/system.ts';
import { isCancellablePhase, isOpenPhase } from '../../../shared/model/volume/replacement.ts';
import { printable } from '../../../shared/text/text.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { follow } from '../../follow/io/follow.ts';
import { interruptible } from '../../follow/io/interruptible.ts';
import { repeat } from '../../follow/io/repeat.ts';
import { printLine, progressLogger, reasonPrinter, warn } from '../../output/io/output.ts';
import {
  isSelected,
  replacementLines,
  revertCommand,
  revertedContents,
} from '../replacement-text.ts';

const PATH = '/cluster/volume-replacements';
/** The only manager can be on the node that has lost power. */
const OPERATION = { subject: 'the replacement', check: 'shoal status', outageMs: 15 * 60_000 };

/** Replaces the content of volumes together, and prints the result. `describe` completes "volume NAME ..." for an entry of `Volumes`. */
export async function replaceContent(
  engine: Engine,
  Volumes: readonly VolumeContentJson[],
  describe: (index: number) => string,
): Promise<void> {
  const ended = await runReplacement(engine, Volumes, 'cancel or undo');
  for (const line of replacementLines(ended, Volumes, describe)) printLine(printable(line));
  if (ended.Problem !== '') throw new Error(ended.Problem);
}

async function runReplacement(
  engine: Engine,
  Volumes: readonly VolumeContentJson[],
  revertEffect: string,
): Promise<VolumeReplacementJson> {
  const ID = newId(systemRandom);
  await repeat(() => engine.post(PATH, { ID, Volumes }));
  const ended = await awaitReplacement(engine, ID, Volumes, revertEffect);
  if (ended.Phase === 'failed') throw new Error(`no volume was changed: ${ended.Problem}`);
  return ended;
}

async function awaitReplacement(
  engine: Engine,
  id: string,
  volumes: readonly VolumeContentJson[],
  revertEffect: string,
): Promise<VolumeReplacementJson> {
  const ended = await interruptible(
    engine,
    (signal) => followReplacement(engine, id, signal),
    () => `the replacement continues. To ${revertEffect} it, run "${revertCommand(volumes)}"`,
  );
  for (const warning of ended.Warnings) warn(printable(warning));
  return ended;
}

function followReplacement(engine: Engine, id: string, signal: AbortSignal) {
  const [showReasons, log] = [reasonPrinter(), progressLogger()];
  return follow({ ...OPERATION, signal }, async (show) => {
    const found = (await engine.get<VolumeReplacementJson[]>(PATH)).find(({ ID }) => ID === id);
    if (found === undefined) throw new Error('the result of the replacement is no longer stored');
    if (!isOpenPhase(found.Phase)) return found;
    const isNotable = found.Problem !== '' || found.Phase === 'stopping';
    showReasons(isNotable ? [printable(found.Progress)] : []);
    if (!isNotable) log(found.Phase, found.Progress);
    show(printable(found.Progress));
    return undefined;
  });
}

/** Returns volumes to the content that their last replacement has set aside, or cancels one that has changed nothing yet. */
export async function revertContent(
  engine: Engine,
  volumes: readonly string[],
  node: string | undefined,
): Promise<void> {
  const all = await engine.get<VolumeReplacementJson[]>(PATH);
  const namesOf = ({ Volumes }: VolumeReplacementJson) => Volumes.map(({ Volume }) => Volume);
  const open = all.filter(
    (one) =>
      isCancellablePhase(one.Phase) && one.Volumes.some((each) => isSelected(each, volumes, node)),
  );
  for (const one of open) {
    await repeat(() => engine.post(PATH, { ID: one.ID, Cancel: true }));
    printLine(`cancelled the replacement of ${namesOf(one).join(', ')}, which has changed nothing`);
  }
  const others = volumes.filter((name) => !open.flatMap(namesOf).includes(name));
  if (others.length > 0)
    await replaceContent(
      engine,
      revertedContents(all, others, node),
      () => 'has its previous content',
    );
}
