// Warns the creator of a standalone container about volumes whose current data is elsewhere. Reading such a copy is allowed.
import { within } from '../../../shared/async/within.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { outdatedText } from '../../containers/volume/copy-choice.ts';
import type { EngineDeps } from './deps.ts';

type Deps = Pick<EngineDeps, 'volumes' | 'clock'> &
  Readonly<{ membership: Pick<EngineDeps['membership'], 'servicesOfVolume'> }>;

/** Standalone containers must start without the managers. */
const MANAGERS_TIMEOUT_MS = 2_000;
const CONSEQUENCE = 'The container gets the old files, and services do not see its changes';

export async function outdatedCopyWarnings(
  deps: Deps,
  wanted: readonly Readonly<{ name: string }>[],
): Promise<string[]> {
  const names = [...new Set(wanted.map(({ name }) => name))].filter((name) => name !== '');
  return (await Promise.all(names.map((name) => warningOf(deps, name)))).flatMap(
    (one) => one ?? [],
  );
}

async function warningOf(
  { volumes, membership, clock }: Deps,
  name: string,
): Promise<string | undefined> {
  // A name that cannot be looked up is reported when the volume is created.
  const volume = await volumes.get(name).catch(() => undefined);
  // The name of a set-aside copy already shows that it is outdated.
  if (volume === undefined || volume.setAsideFrom !== undefined) return undefined;
  if (volume.movedTo !== undefined) return `${outdatedText(name, volume.movedTo)}. ${CONSEQUENCE}`;
  if (volume.copyId === undefined && volume.labels[STACK_LABEL] === undefined) return undefined;
  const asked = membership.servicesOfVolume(name).catch(() => undefined);
  const users = (await within(clock, MANAGERS_TIMEOUT_MS, asked)) ? await asked : undefined;
  if (users === undefined)
    return `cannot check whether this node has the current copy of volume ${name}, because no manager responds`;
  return (
    users.currentCopy &&
    `volume ${name} on this node is outdated, because services have continued with ${users.currentCopy}. ${CONSEQUENCE}`
  );
}
