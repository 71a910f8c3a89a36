import type { Caller } from '../../../shared/access/caller.ts';
import { can } from '../../../shared/access/can.ts';
import { type Release, ReleaseAuthor } from '../../../shared/gen/shoal/v1/objects.ts';
import type { ReleaseStatus } from '../../../shared/gen/shoal/v1/releases.ts';
import { isOpen } from '../../../shared/project/wait/service-state.ts';
import { subjectOf } from '../../api/control/permissions/method-permissions.ts';
import { concealedSpec } from '../../api/control/reads/conceal.ts';
import { maskedMessages, masksFor } from '../../api/control/reads/conceal-values.ts';
import { redactServiceSpec } from '../../api/control/reads/redact.ts';
import { revertedRelease, rolledBackServices } from '../../model/services/release-specs.ts';
import { declaredNeeds, isRunning, stateOf } from '../../model/services/releases.ts';
import { toStoreObject } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';
import { subjectOfSpec } from './changes.ts';
import { canReadSource, sourceOf } from './compose-files.ts';
import { withRepairsFirst } from './group-repairs.ts';
import { handoversIn } from './handovers.ts';
import { modifiedServices, specOf, storedReleases } from './history.ts';
import { observe } from './observe.ts';
import { waitOf } from './step.ts';
import { transferProgress, transfersOf } from './transfer-status.ts';

type StatusOptions = Readonly<{ isNewest: boolean; withSpecs: boolean; withSource?: boolean }>;

/** Returns a release without the services that the caller is not allowed to read, or undefined if none is left. */
export function statusOf(
  view: ReadView,
  caller: Caller,
  release: Release,
  { isNewest, withSpecs, withSource }: StatusOptions,
): ReleaseStatus | undefined {
  const ofStack = subjectOf(view, toStoreObject('release', release));
  const isReadable = (name: string, specId = '') => {
    const spec = specOf(view, specId) ?? view.byName('service', name)?.spec;
    return can(caller, 'read', spec ? subjectOfSpec(spec) : { ...ofStack, name });
  };
  const services = release.services.filter((one) =>
    isReadable(one.name, one.specId || one.baseSpecId),
  );
  const isComplete = services.length === release.services.length;
  if (services.length === 0 && !can(caller, 'read', ofStack)) return undefined;
  const visible = new Set(services.map(({ name }) => name));
  const { awaited = [], blocked = [] } = isRunning(release)
    ? waitOf(withRepairsFirst(view, release), handoversIn(view, release))
    : {};
  const states = [
    ...awaited.flatMap((entry) => observe(view, entry, release) ?? []),
    ...blocked.map((state) => ({ ...state, text: 'not started' })),
  ];
  // Only the leader's loop has the monitor periods. If no service is open, the release waits for those of its changes.
  const changed = new Set(services.filter(({ applied }) => applied).map(({ name }) => name));
  const copying = isRunning(release) ? transferProgress(view, release) : [];
  const waiting = states.some(isOpen)
    ? states.filter(isOpen)
    : states
        .filter(({ name, running }) => changed.has(name) && running.length > 0)
        .map((state) => ({ ...state, text: `${state.text} and being monitored` }));
  const specs = (withSpecs ? services : []).flatMap(({ name, specId }) => {
    const spec = concealedSpec(view, caller, redactServiceSpec(specOf(view, specId)));
    return spec ? [[name, spec] as const] : [];
  });
  const isOwnMessage =
    isComplete ||
    release.message === '' ||
    stateOf(release) === 'cancelled' ||
    visible.has(release.failedService);
  const showsSource = withSource === true && canReadSource(view, caller, release);
  const rolledBack = isNewest ? rolledBackServices(view, release) : [];
  const { log: mask } = masksFor(view, caller, release.stack) ?? {};
  const { failedLog } = release;
  const status: ReleaseStatus = {
    source: showsSource ? sourceOf(view, release) : undefined,
    isSourceWithheld: withSource === true && !showsSource && release.sourceId !== '',
    release: {
      ...release,
      services,
      carries: [],
      conversions: [],
      workingAddresses: [],
      respondingAddresses: [],
      verdict: isRunning(release) ? undefined : visibleVerdict(release, visible),
      omission: undefined,
      failedLog: isComplete ? failedLog && (mask?.(failedLog) ?? failedLog) : undefined,
      author: ReleaseAuthor.fromPartial({ name: release.author?.name ?? '' }),
      needs: withSource && isComplete ? declaredNeeds(view, release) : [],
      warnings: release.warnings.filter(
        (text) => isComplete || visible.has(text.split(/[ ,:]/)[0] ?? ''),
      ),
      ...(!isOwnMessage && {
        message: 'the release stopped at a service outside your scope',
        failedService: '',
        failedTaskId: '',
      }),
    },
    modified: isNewest
      ? modifiedServices(view, release).filter((name) => visible.has(name) || isReadable(name))
      : [],
    rolledBack: rolledBack.filter((name) => visible.has(name)),
    revertedTo:
      rolledBack.length > 0
        ? revertedRelease(view, storedReleases(view, release.stack))?.number
        : undefined,
    specs: Object.fromEntries(specs),
    transfers: isComplete ? transfersOf(view, release) : [],
    waiting: (copying.length > 0 ? copying : waiting)
      .filter(({ name }) => visible.has(name))
      .map(({ name, text, notice = '', noticeKind = '' }) => ({ name, text, notice, noticeKind })),
  };
  if (mask === undefined) return status;
  return {
    ...status,
    ...maskedMessages({ release: status.release, waiting: status.waiting }, mask),
  };
}

function visibleVerdict({ verdict }: Release, visible: ReadonlySet<string>): Release['verdict'] {
  return (
    verdict && {
      ...verdict,
      inputs: verdict.inputs.filter(({ service }) => visible.has(service)),
      addresses: verdict.addresses.filter(({ service }) => visible.has(service)),
    }
  );
}
