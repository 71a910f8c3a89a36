// Converts each table of the store to the form in which the releases have reported it.
import { X509Certificate } from 'node:crypto';
import { autoscalingJson } from '../../../agent/api/engine/json/autoscaling.ts';
import { clusterJson } from '../../../agent/api/engine/json/cluster.ts';
import { clusterVolumeJson } from '../../../agent/api/engine/json/cluster-volume.ts';
import { configJson, secretJson } from '../../../agent/api/engine/json/files.ts';
import { gitSourceJson } from '../../../agent/api/engine/json/git.ts';
import { networkJson } from '../../../agent/api/engine/json/network.ts';
import { nodeJson } from '../../../agent/api/engine/json/node.ts';
import { releaseJson } from '../../../agent/api/engine/json/release.ts';
import { serviceJson } from '../../../agent/api/engine/json/service.ts';
import { taskJson } from '../../../agent/api/engine/json/task.ts';
import { volumeLocationJson } from '../../../agent/api/engine/json/volume-location.ts';
import { scheduleJson, statusJson } from '../../../agent/api/engine/routes/cluster.ts';
import { replacementJson } from '../../../agent/api/engine/routes/volume-replacements.ts';
import { listVolumeLocations } from '../../../manager/api/control/volumes/volume-locations.ts';
import { statusOf } from '../../../manager/operations/releases/status.ts';
import type { ReadView, TableName } from '../../../manager/store/types.ts';
import { SOCKET_CALLER } from '../../../shared/access/caller.ts';
import { ServiceAutoscaling } from '../../../shared/gen/shoal/v1/control.ts';
import { ListVolumeLocationsRequest } from '../../../shared/gen/shoal/v1/locations.ts';
import { type Commit, type Fixture, type Json, keyedBy } from './fixture.ts';

type Evidence = Readonly<{
  /** The first release that has the table. */
  since: Commit | 'unreleased';
  /** Returns the release's report of the table, and the same from the store. Each is keyed by the objects' IDs. */
  compare(fixture: Fixture, store: ReadView): readonly [released: Json, current: Json];
  /** Matches the differences in fields that the manager computes for each request. */
  computed?: RegExp;
}>;

const STACKS = ['shop', 'blog', 'followed', 'moving', 'emptying', 'renaming'];

const byId = (released: readonly Json[], current: readonly object[], field = 'ID') =>
  [keyedBy(field, released), keyedBy(field, current)] as const;

const releasesOf = (fixture: Fixture): Json[] =>
  STACKS.flatMap((stack) => fixture.list(`/stacks/${stack}/releases`)).map((release) => ({
    ...release,
    ID: `${release.Stack}/${release.Number}`,
  }));

function compareCluster(fixture: Fixture, store: ReadView) {
  const Backups = fixture.response('/cluster/backup-schedule');
  const Replacements = fixture.list('/cluster/volume-replacements');
  const { Provider, Zones, Secret, Server } = fixture.response('/cluster/dns');
  const released = {
    ...fixture.response('/swarm'),
    Backups,
    Replacements,
    Provider,
    Zones,
    Secret,
    Server,
  };
  const current = [...store.all('cluster')].map((cluster) => {
    const { backupSchedule: schedule, dns } = cluster.spec ?? {};
    return {
      ...clusterJson(cluster),
      Backups: schedule && {
        ...(scheduleJson.encode(schedule) as Json),
        Requests: schedule.requests,
        Status: cluster.backupStatus && statusJson.encode(cluster.backupStatus),
      },
      Replacements: cluster.volumeReplacements.map(replacementJson),
      ...{ Provider: dns?.provider, Zones: dns?.zones, Secret: dns?.secret, Server: dns?.server },
    };
  });
  return byId([released], current);
}

function compareVolumes(fixture: Fixture, store: ReadView) {
  const released = fixture.list('/volumes', 'Volumes').filter((one) => 'ClusterVolume' in one);
  const claims = [...store.all('claim')];
  const current = [...store.all('volume')].map((volume) => clusterVolumeJson(volume, claims));
  return byId(released, current, 'Name');
}

function compareCertificates(fixture: Fixture, store: ReadView) {
  const [issuer] = [...store.all('issuer')].map(({ chainPem }) => new X509Certificate(chainPem));
  const current = [...store.all('certificate')].map(({ id, local }) => {
    const leaf = new X509Certificate(local?.chainPem ?? '');
    const Issuer = issuer && leaf.verify(issuer.publicKey) && issuer.subject.replace('CN=', '');
    return { Host: id, Issuer, NotAfter: leaf.validToDate.toISOString() };
  });
  const released = fixture
    .list('/cluster/ingress/certificates', 'Certificates')
    .map(({ Host, Issuer, NotAfter }) => ({ Host, Issuer, NotAfter }));
  return byId(released, current, 'Host');
}

type AlertEvent = Readonly<{
  id: string;
  data: { Action: string; Actor: { ID: string; Attributes: Record<string, string> } };
}>;

/** Returns the events that the release has sent to its webhook. */
function alertEvents(fixture: Fixture): AlertEvent[] {
  const requests = fixture.text('alerts.jsonl').split('\n').filter(Boolean);
  return requests.flatMap((request) => JSON.parse(request));
}

export const TABLES: Readonly<Record<TableName, Evidence>> = {
  cluster: {
    since: 'faa161a',
    compare: compareCluster,
    computed: /\/JoinTokens:/,
  },
  node: {
    since: 'faa161a',
    compare: (fixture, store) =>
      byId(
        fixture.list('/nodes'),
        [...store.all('node')].map((node) => nodeJson(node)),
      ),
    computed: /\/(TLSInfo|Leader|Reachability):/,
  },
  network: {
    since: 'faa161a',
    compare: (fixture, store) =>
      byId(
        fixture.list('/networks').filter(({ Scope }) => Scope === 'swarm'),
        [...store.all('network')].map((network) => networkJson(network, [])),
        'Id',
      ),
  },
  secret: {
    since: 'faa161a',
    compare: (fixture, store) =>
      byId(fixture.list('/secrets'), [...store.all('secret')].map(secretJson)),
  },
  config: {
    since: 'faa161a',
    compare: (fixture, store) =>
      byId(fixture.list('/configs'), [...store.all('config')].map(configJson)),
  },
  volume: { since: '2ad154a9', compare: compareVolumes },
  claim: { since: '2ad154a9', compare: compareVolumes },
  location: {
    since: '16ae15a1',
    compare: (fixture, store) =>
      byId(
        fixture.list('/cluster/volume-locations'),
        listVolumeLocations(store, ListVolumeLocationsRequest.create()).map(volumeLocationJson),
      ),
    // The policy of a service without the label has changed.
    computed: /\/Policy: "prefer" became "follow"/,
  },
  service: {
    since: 'faa161a',
    compare: (fixture, store) =>
      byId(
        fixture.list('/services'),
        [...store.all('service')].map((service) => serviceJson(service)),
      ),
    // The releases differ in whether they show the default order.
    computed: /\/UpdateConfig\/Order: ("" became "stop-first"|"stop-first" became undefined)/,
  },
  task: {
    since: 'faa161a',
    compare: (fixture, store) =>
      byId(
        fixture.list('/tasks'),
        [...store.all('task')].map((task) => taskJson(task, (id) => store.get('network', id))),
      ),
    // A rejected task no longer shows the ID of the container that it never had.
    computed: /\/ContainerID: "\w+" became ""/,
  },
  autoscaling: {
    since: 'faa161a',
    compare(fixture, store) {
      const { ServiceID, Records, Settings } = fixture.response('/services/scaled/autoscale');
      const { id = '', spec } = store.byName('service', 'scaled') ?? {};
      const { records = [] } = store.get('autoscaling', id) ?? {};
      const shown = ServiceAutoscaling.create({ serviceId: id, records, spec: spec?.autoscale });
      return byId([{ ServiceID, Records, Settings }], [autoscalingJson(shown)], 'ServiceID');
    },
  },
  sink: {
    since: 'b03e9246',
    compare(fixture, store) {
      const hooks = fixture.list('/configs').filter(({ Spec }) => (Spec as Json).Name === 'hook');
      // An event's ID starts with the index of its entry.
      const sent = alertEvents(fixture).map(({ id }) => Number.parseInt(id, 10));
      return byId(
        hooks.map(({ ID }) => ({ ID, hasPosition: true })),
        [...store.all('sink')].map(({ id, acknowledgedIndex }) => ({
          ID: id,
          hasPosition: sent.some((index) => index <= acknowledgedIndex),
        })),
      );
    },
  },
  alert: {
    since: 'b03e9246',
    compare(fixture, store) {
      const active = new Map<string, Json>();
      for (const { data } of alertEvents(fixture)) {
        const { alert, name } = data.Actor.Attributes;
        const ID = `${alert}/${data.Actor.ID}`;
        if (data.Action === 'begin') active.set(ID, { ID, name });
        else active.delete(ID);
      }
      // A sink receives no informational alerts.
      const sent = [...store.all('alert')].filter(({ details }) => details?.severity !== 'info');
      return byId(
        [...active.values()],
        sent.map((one) => ({ ID: `${one.kind}/${one.subjectId}`, name: one.subjectName })),
      );
    },
  },
  user: {
    since: 'b03e9246',
    compare: (fixture, store) =>
      byId(
        fixture.list('/users'),
        [...store.all('user')].map(({ id, meta, spec }) => ({
          ID: id,
          Name: spec?.name,
          Role: spec?.role,
          Prefixes: spec?.limit?.prefixes,
          Labels: spec?.limit?.labels,
          CreatedAt: new Date(meta?.createdAtMs ?? 0).toISOString(),
          Tokens: [...store.all('credential')].filter(({ userId }) => userId === id).length,
        })),
      ),
  },
  credential: {
    since: 'b03e9246',
    compare: (fixture, store) =>
      byId(
        fixture.list('/tokens'),
        [...store.all('credential')].map(({ id, meta, name, userId, limit }) => ({
          ID: id,
          Name: name,
          User: store.get('user', userId)?.spec?.name,
          Prefixes: limit?.prefixes,
          CreatedAt: new Date(meta?.createdAtMs ?? 0).toISOString(),
        })),
      ),
  },
  issuer: { since: '2ad154a9', compare: compareCertificates },
  certificate: { since: '2ad154a9', compare: compareCertificates },
  releaseSpec: {
    since: '16ae15a1',
    compare: (fixture, store) =>
      byId(
        releasesOf(fixture).map(({ ID, Services }) => ({
          ID,
          names: (Services as Json[]).map(({ Name }) => Name),
        })),
        [...store.all('release')].map(({ stack, number, services }) => ({
          ID: `${stack}/${number}`,
          names: services.map(({ specId }) => store.get('releaseSpec', specId)?.service?.name),
        })),
      ),
  },
  release: {
    since: '16ae15a1',
    compare: (fixture, store) =>
      byId(
        releasesOf(fixture),
        [...store.all('release')].map((release) => {
          const { stack, number } = release;
          const isNewest = fixture.list(`/stacks/${stack}/releases`).length === number;
          const status = statusOf(store, SOCKET_CALLER, release, { isNewest, withSpecs: false });
          return { ...(status && releaseJson(status)), ID: `${stack}/${number}` };
        }),
      ),
  },
  gitSource: {
    since: '6edf94598',
    compare: (fixture, store) =>
      byId(fixture.list('/git'), [...store.all('gitSource')].map(gitSourceJson), 'Stack'),
    computed: /\/Log: \[\] became/,
  },
  gitLog: { since: 'unreleased', compare: () => byId([], []) },
};
