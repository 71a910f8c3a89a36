import { h } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { serverLossLines } from '../../shared/dashboard/server-loss-text.ts';
import type { GitSourceJson } from '../../shared/docker/api/git.ts';
import type { ReleaseJson } from '../../shared/docker/api/release.ts';
import type { ServerLossJson } from '../../shared/docker/api/server-loss.ts';
import { sourceSummary } from '../../shared/git/text.ts';
import { stackPath } from '../../shared/project/steps/release.ts';
import { stateText } from '../../shared/project/verdict/text.ts';
import { removeStackAction, restartStack } from '../io/actions.ts';
import { cluster } from '../io/api.ts';
import { watchValue } from '../io/feeds.ts';
import type { ServiceRow } from '../model.ts';
import { allServicesDeniedReason, serviceDeniedReason } from '../permissions.ts';
import { SCHEDULE_BACKUPS } from '../remedies.ts';
import type { StackRow } from '../stacks.ts';
import { Details } from './details.ts';
import { lazy } from './lazy.ts';
import { List } from './list.ts';
import { Logs } from './logs.ts';
import { ActionButton, Links, type ViewContext } from './parts.ts';
import { RemedyButtons } from './remedy-buttons.ts';
import { drawService } from './rows.ts';

type Props = Readonly<{
  stack: StackRow;
  shared: ViewContext;
  tab: string;
  show: (tab: string) => void;
  close: () => void;
}>;

const Releases = lazy(async () => (await import('./releases.ts')).Releases);
const StackRollback = lazy(async () => (await import('./rollback.ts')).StackRollback);

export function Stack({ stack, shared, tab, show, close }: Props) {
  const { session, confirm, navigate } = shared;
  const { name, services, running, wanted, level, reason } = stack;
  const deniedReason = allServicesDeniedReason(session.caller, name);
  const releases = useWatched<ReleaseJson[]>(`${stackPath(name)}/releases`);
  const [loss] =
    useWatched<ServerLossJson[]>(
      `/cluster/server-loss?unknown=true&stack=${encodeURIComponent(name)}`,
    ) ?? [];
  const git = useWatched<GitSourceJson[]>('/git')?.find(({ Stack }) => Stack === name);
  const newest = releases?.[0];
  const addresses = services.flatMap((service) => service.addresses);
  const [isRollingBack, setRollingBack] = useState(false);
  const closeRollback = (hasStarted: boolean) => {
    setRollingBack(false);
    if (hasStarted) show('releases');
  };
  return h(Details, {
    kind: 'Stack',
    name,
    level,
    facts: [
      services.length === 1 ? '1 service' : `${services.length} services`,
      `${running} of ${wanted} tasks running`,
      newest ? `release ${newest.Number} (${stateText(newest)})` : '',
      git ? `Git: ${sourceSummary(git)}` : '',
    ],
    summary:
      (addresses.length > 0 || loss !== undefined) &&
      h(
        'dl',
        { class: 'facts' },
        addresses.length > 0 && [h('dt', null, 'URL'), h('dd', null, h(Links, { addresses }))],
        loss && [
          h('dt', null, 'Server loss'),
          h(
            'dd',
            null,
            serverLossLines(loss, Date.now()).map((line) => h('div', null, line)),
            loss.Servers.some(({ WithoutBackup }) => WithoutBackup.length > 0) &&
              h(RemedyButtons, { links: [SCHEDULE_BACKUPS], shared }),
          ),
        ],
      ),
    problem: reason,
    buttons: [
      git && h(ActionButton, { label: 'Git', onClick: () => navigate({ kind: 'git', tab: '' }) }),
      h(ActionButton, {
        label: 'Restart…',
        deniedReason,
        onClick: () => confirm(restartStack(stack)),
      }),
      h(ActionButton, {
        label: 'Roll back…',
        deniedReason:
          deniedReason ?? (releases?.length === 0 ? 'The stack has no releases' : undefined),
        onClick: () => setRollingBack(true),
      }),
      isRollingBack && h(StackRollback, { stack: name, to: 0, close: closeRollback }),
      h(ActionButton, {
        label: 'Edit…',
        // The editor shows only the services in the user's scope, so a part of the stack is enough.
        deniedReason: serviceDeniedReason(session.caller, services[0]?.name ?? ''),
        onClick: () => navigate({ kind: 'edit-stack', id: name, tab: '' }),
      }),
      h(ActionButton, {
        label: 'Remove…',
        deniedReason,
        isDanger: true,
        onClick: () => confirm(removeStackAction(stack)),
      }),
    ],
    tabs: [
      {
        name: 'services',
        label: 'Services',
        draw: () =>
          h(List<ServiceRow>, {
            label: 'services of the stack',
            items: services,
            rowHeight: 52,
            keyOf: ({ id }) => id,
            open: ({ id }) => navigate({ kind: 'service', id, tab: '' }),
            empty: 'No services.',
            draw: drawService,
          }),
      },
      {
        name: 'logs',
        label: 'Logs',
        draw: () => h(Logs, { source: { kind: 'stack', name } }),
      },
      {
        name: 'releases',
        label: 'Releases',
        draw: () => {
          const revision = services.map(({ updatedAt }) => updatedAt).join();
          return releases && h(Releases, { releases, revision, deniedReason });
        },
      },
    ],
    tab,
    show,
    close,
  });
}

/** Polls a path. Returns undefined until it is loaded. */
function useWatched<T>(path: string): T | undefined {
  const [value, setValue] = useState<T>();
  useEffect(() => {
    const stop = new AbortController();
    watchValue(() => cluster.get<T>(path), setValue, stop.signal);
    return () => stop.abort();
  }, [path]);
  return value;
}
