import { h } from 'preact';
import { useCallback, useEffect, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import type { Action } from '../actions.ts';
import type { EventRow } from '../events.ts';
import { type Overview as Seen, watchCluster, watchEvents } from '../io/feeds.ts';
import { fetchSession as loadSession } from '../io/session.ts';
import { confirmLeaving } from '../io/unsaved.ts';
import { faultsOf } from '../model.ts';
import { type SessionInfo, serviceDeniedReason, unlabelledDeniedReason } from '../permissions.ts';
import { hashOf, type PageName, parseRoute, type Route } from '../route.ts';
import { stacksOf } from '../stacks.ts';
import { Container } from './container.ts';
import { Confirm } from './dialog.ts';
import { StacksPage } from './git-list.ts';
import { Icon } from './icons.ts';
import { lazy } from './lazy.ts';
import { LocalTasks } from './local-tasks.ts';
import { LostManager } from './lost-manager.ts';
import { MaintenanceBanner, useMaintenance } from './maintenance.ts';
import { Navigation, TITLES } from './navigation.ts';
import { Node } from './node.ts';
import { Objects } from './objects.ts';
import { OutdatedReason } from './outdated.ts';
import { Overview } from './overview.ts';
import { ActionButton, type ViewContext } from './parts.ts';
import { Service } from './service.ts';
import { Stack } from './stack.ts';
import { Events, Nodes, Services } from './tables.ts';
import { TaskView } from './task.ts';
import { TaskTable } from './task-table.ts';

const Editor = lazy(async () => (await import('./editor.ts')).Editor);
const GitSource = lazy(async () => (await import('./git-source.ts')).GitSource);
const Backups = lazy(async () => (await import('./backups.ts')).Backups);
const ScheduleForm = lazy(async () => (await import('./schedule-form.ts')).ScheduleForm);
const Alerts = lazy(async () => (await import('./alerts.ts')).Alerts);
const HttpRoutes = lazy(async () => (await import('./http-routes.ts')).HttpRoutes);
const Volumes = lazy(async () => (await import('./volumes.ts')).Volumes);
const Users = lazy(async () => (await import('./users.ts')).Users);
const NewService = lazy(async () => (await import('./new-service.ts')).NewService);

/** The pages that offer to create a service and to deploy a stack. */
const CREATING_PAGES: readonly PageName[] = ['overview', 'stacks', 'services'];

export function App() {
  const [{ cluster, scaled, problem, local }, setSeen] = useState<Seen>({
    cluster: undefined,
    scaled: [],
    problem: '',
  });
  const [events, setEvents] = useState<readonly EventRow[]>([]);
  const [session, setSession] = useState<SessionInfo>();
  const [search, setSearch] = useState('');
  const [action, setAction] = useState<Action>();
  const [route, navigate] = useRoute();
  const searchBox = useSearchKey();
  const maintenance = useMaintenance();
  useLayoutEffect(() => setSearch(''), [route.page]);
  useEffect(() => {
    const stop = new AbortController();
    watchCluster(setSeen, stop.signal);
    watchEvents(setEvents, stop.signal);
    return () => stop.abort();
  }, []);
  // Fetch the session again after an outage, because the server may have restarted.
  useEffect(() => {
    if (problem === '') loadSession().then(setSession, () => undefined);
  }, [problem === '']);
  const scaledIds = useMemo(() => new Set(scaled.map(({ ServiceID }) => ServiceID)), [scaled]);
  const shared: ViewContext | undefined = cluster &&
    session && {
      cluster,
      maintenance,
      session,
      scaledIds,
      navigate,
      confirm: setAction,
      query: search.trim().toLowerCase(),
    };
  // Open dialogs keep the last known state, because they can have unsaved input.
  const counted = local ? undefined : cluster;
  const showsLocal = local !== undefined && !(shared && route.page === 'containers');
  const badges = {
    overview: faultsOf(counted?.problems).length,
    services: counted?.services.filter(({ level }) => level === 'bad').length ?? 0,
  };
  return h(
    'div',
    { class: problem === '' || local ? 'app' : 'app old' },
    h(Navigation, { page: route.page, badges, session }),
    h(
      'div',
      { class: 'content' },
      h(
        'header',
        { class: 'top' },
        h('h1', null, TITLES[route.page]),
        h(
          'label',
          { class: 'search' },
          h(Icon, { name: 'search' }),
          h('input', {
            ref: searchBox,
            type: 'search',
            placeholder: 'Search  /',
            'aria-label': `Search ${TITLES[route.page].toLowerCase()}`,
            value: search,
            onInput: (event: Event) => setSearch((event.currentTarget as HTMLInputElement).value),
          }),
        ),
        shared && CREATING_PAGES.includes(route.page) && h(CreateButtons, { shared }),
      ),
      h(LostManager, {
        problem,
        others: session?.others ?? [],
        hasShown: cluster !== undefined,
        isLeaderless: local !== undefined,
      }),
      h(MaintenanceBanner, { status: maintenance }),
      h(
        'main',
        { 'aria-busy': shared === undefined && problem === '' },
        showsLocal
          ? h(LocalTasks, { local })
          : shared && h(Page, { route, shared, scaled, events, problem }),
      ),
    ),
    shared && h(OutdatedReason.Provider, { value: problem }, h(OpenDialog, { route, shared })),
    action && h(Confirm, { key: action.title, action, close: () => setAction(undefined) }),
  );
}

function CreateButtons({ shared }: Readonly<{ shared: ViewContext }>) {
  const { session, navigate } = shared;
  const deniedReason = serviceDeniedReason(session.caller, '');
  return h(
    'div',
    { class: 'creators' },
    h(ActionButton, {
      label: 'New service',
      deniedReason: unlabelledDeniedReason(session.caller),
      onClick: () => navigate({ kind: 'new-service', id: 'new' }),
    }),
    h(ActionButton, {
      label: 'Deploy a stack',
      deniedReason,
      isMain: true,
      onClick: () => navigate({ kind: 'new-stack', id: 'new' }),
    }),
  );
}

type PageProps = Readonly<{ route: Route; shared: ViewContext; events: readonly EventRow[] }> &
  Pick<Seen, 'scaled' | 'problem'>;

function Page({ route, shared, scaled, events, problem }: PageProps) {
  const { page } = route;
  switch (page) {
    case 'overview':
      return h(Overview, { shared, scaled, events, isOutdated: problem !== '' });
    case 'services':
      return h(Services, { shared });
    case 'stacks':
      return h(StacksPage, { shared });
    case 'routes':
      return h(HttpRoutes, { shared });
    case 'tasks':
      return h(TaskTable, { shared });
    case 'nodes':
      return h(Nodes, { shared });
    case 'backups':
      return h(Backups, { shared });
    case 'alerts':
      return h(Alerts, { shared });
    case 'volumes':
      return h(Volumes, { shared });
    case 'users':
      return h(Users, { shared });
    case 'events':
      return h(Events, { shared, events });
    default:
      return h(Objects, { key: page, shared, page });
  }
}

/** Renders the dialog for the open object, or nothing if the object no longer exists. */
function OpenDialog({ route, shared }: Readonly<{ route: Route; shared: ViewContext }>) {
  const { cluster, navigate } = shared;
  const { kind, id, tab } = route;
  const close = useCallback(() => navigate({ kind: '', id: '', tab: '' }), [navigate]);
  const show = (next: string) => navigate({ tab: next });
  const key = `${kind}-${id}`;
  switch (kind) {
    case 'service': {
      const service = cluster.services.find((each) => each.id === id);
      return service && h(Service, { key, service, shared, tab, show, close });
    }
    case 'node': {
      const node = cluster.nodes.find((each) => each.id === id);
      return node && h(Node, { key, node, shared, tab, show, close });
    }
    case 'task':
      return h(TaskView, { key, id, shared, tab, show, close });
    case 'stack': {
      const stack = stacksOf(cluster).find(({ name }) => name === id);
      return stack && h(Stack, { key, stack, shared, tab, show, close });
    }
    case 'git':
      return h(GitSource, { key, stack: id, shared, tab, show, close });
    case 'container':
      return h(Container, { key, id, shared, tab, show, close });
    case 'schedule':
      return h(ScheduleForm, { key, close });
    case 'new-service':
      return h(NewService, { key, close });
    case 'new-stack':
    case 'edit-stack':
    case 'edit-service': {
      const stack = kind === 'edit-stack' ? id : '';
      const service = kind === 'edit-service' ? id : '';
      const user = shared.session.caller.name;
      const taken = new Set(cluster.services.map((each) => each.stack));
      const showReleases = (name: string) => navigate({ kind: 'stack', id: name, tab: 'releases' });
      return h(Editor, { key, stack, service, user, taken, close, showReleases });
    }
    default:
      return null;
  }
}

function useRoute(): [Route, (route: Partial<Route>) => void] {
  const [route, setRoute] = useState(() => parseRoute(location.hash));
  useEffect(() => {
    const onChange = ({ oldURL }: HashChangeEvent) => {
      if (confirmLeaving()) setRoute(parseRoute(location.hash));
      else history.pushState(null, '', oldURL);
    };
    addEventListener('hashchange', onChange);
    return () => removeEventListener('hashchange', onChange);
  }, []);
  const navigate = useCallback((next: Partial<Route>) => {
    location.hash = hashOf({ ...parseRoute(location.hash), ...next });
  }, []);
  return [route, navigate];
}

/** Makes the `/` key focus the search box. */
function useSearchKey() {
  const box = useRef<HTMLInputElement>(null);
  useEffect(() => {
    const onKeyDown = (event: KeyboardEvent) => {
      const { target } = event;
      const isTyping = target instanceof HTMLInputElement || target instanceof HTMLTextAreaElement;
      if (event.key !== '/' || isTyping || document.querySelector('dialog') !== null) return;
      event.preventDefault();
      box.current?.focus();
    };
    addEventListener('keydown', onKeyDown);
    return () => removeEventListener('keydown', onKeyDown);
  }, []);
  return box;
}
