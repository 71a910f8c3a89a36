import { hasRole } from '../../../../shared/access/roles.ts';
import { Channel } from '../../../../shared/async/channel.ts';
import { parseReference, withTag } from '../../../../shared/docker/reference.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { environmentOf, pluginName } from '../../../containers/plugins/names.ts';
import type { Plugin, Pull, Transfer } from '../../../containers/plugins/types.ts';
import { type Call, empty, HttpError, isTrue, json, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { registryAuth } from '../images/registry-auth.ts';
import { usesHosts } from '../permissions.ts';
import { anyOf, booleanIn, parseFilters } from '../query/filters.ts';
import { type ProgressLine, progress, progressLines, QUEUED_LINES } from './progress.ts';

type Deps = Pick<EngineDeps, 'disk' | 'plugins'>;

const MAX_TIMEOUT_SECONDS = 3_600;

export function pluginRoutes(deps: Deps): Route[] {
  /** Returns the plugin manager. If the path names a plugin, the plugin must exist. */
  const manager = (call: Call) => {
    if (!isAdministrator(call)) {
      throw new ShoalError('permission-denied', 'only administrators can manage plugins');
    }
    if (call.params.name !== undefined) deps.plugins.get(call.params.name);
    return deps.plugins.manager();
  };
  return [
    // `docker inspect` queries the first two routes when it searches for an object, so they accept all users. Settings
    // can contain credentials, so only administrators see any plugins.
    [
      'GET /plugins',
      (call) => json(listed(isAdministrator(call) ? deps.plugins.list() : [], call)),
    ],
    [
      'GET /plugins/{name*}/json',
      (call) => {
        if (!isAdministrator(call)) throw new HttpError(404, `plugin "${nameOf(call)}" not found`);
        return json(pluginJson(deps.plugins.get(nameOf(call))));
      },
    ],
    [
      'GET /plugins/privileges',
      async (call) => {
        const remote = referenceIn(call, 'remote');
        const all = await (await manager(call)).privileges(remote, transferOf(call).transfer);
        return json(all.length === 0 ? null : all);
      },
    ],
    [
      'POST /plugins/pull',
      async (call) => {
        const remote = referenceIn(call, 'remote');
        const name = localName(remote, call.query.get('name') ?? '');
        const plugins = await manager(call);
        return pull(deps, call, name, (request) => plugins.preparePull(name, request));
      },
    ],
    [
      'POST /plugins/create',
      async (call) => {
        const name = referenceIn(call, 'name');
        await (await manager(call)).create(name, call.body(), call.signal);
        return empty(204);
      },
    ],
    [
      'POST /plugins/{name*}/upgrade',
      async (call) => {
        const plugins = await manager(call);
        const { name } = plugins.get(nameOf(call));
        return pull(deps, call, name, (request) => plugins.prepareUpgrade(name, request));
      },
    ],
    [
      'POST /plugins/{name*}/push',
      async (call) => {
        const plugins = await manager(call);
        const { transfer, lines } = transferOf(call);
        return streamed(deps, lines, plugins.push(nameOf(call), transfer));
      },
    ],
    [
      'POST /plugins/{name*}/enable',
      async (call) => {
        const plugins = await manager(call);
        await plugins.enable(nameOf(call), timeoutMsOf(call), call.signal);
        return empty();
      },
    ],
    [
      'POST /plugins/{name*}/disable',
      async (call) => {
        await (await manager(call)).disable(nameOf(call), isTrue(call.query.get('force')));
        return empty();
      },
    ],
    [
      'POST /plugins/{name*}/set',
      async (call) => {
        const plugins = await manager(call);
        const body = (await call.json()) ?? [];
        if (!Array.isArray(body) || !body.every((each) => typeof each === 'string')) {
          throw new HttpError(400, 'the body must be a list of strings such as "DEBUG=1"');
        }
        await plugins.set(nameOf(call), body);
        return empty(204);
      },
    ],
    [
      'DELETE /plugins/{name*}',
      async (call) => {
        await (await manager(call)).remove(nameOf(call), isTrue(call.query.get('force')));
        return empty();
      },
    ],
  ];
}

const nameOf = (call: Call) => call.params.name ?? '';
const isAdministrator = ({ caller }: Call) => hasRole(caller.role, 'admin') && usesHosts(caller);

function referenceIn({ query }: Call, parameter: string): string {
  const text = query.get(parameter) ?? '';
  parseReference(text);
  return text;
}

/** Returns the local name of a pulled plugin, which is the alias or else the remote name without its digest. */
function localName(remote: string, alias: string): string {
  if (alias !== '' && parseReference(alias).digest !== undefined) {
    throw new HttpError(400, `invalid name: ${alias}: a plugin's name cannot contain a digest`);
  }
  return pluginName(withTag(alias || (remote.split('@')[0] ?? '')));
}

function timeoutMsOf({ query }: Call): number {
  const seconds = Number(query.get('timeout'));
  if (Number.isInteger(seconds) && seconds >= 0 && seconds <= MAX_TIMEOUT_SECONDS) {
    return seconds * 1000;
  }
  throw new HttpError(400, `timeout must be a number of seconds from 0 to ${MAX_TIMEOUT_SECONDS}`);
}

function transferOf({ headers, signal }: Call) {
  const lines = new Channel<ProgressLine>(QUEUED_LINES, signal);
  const auth = registryAuth(headers['x-registry-auth']);
  const transfer: Transfer = { auth, onProgress: (line) => lines.offer(line), signal };
  return { transfer, lines };
}

/** Reports the errors of `prepare` with a status code, and those of the download in the progress stream. */
async function pull(
  deps: Deps,
  call: Call,
  name: string,
  prepare: (request: Pull) => Promise<() => Promise<void>>,
): Promise<Reply> {
  const remote = referenceIn(call, 'remote');
  const { transfer, lines } = transferOf(call);
  const download = await prepare({ ...transfer, remote, granted: await call.json() });
  const status = `Status: Downloaded newer image for ${withTag(remote)}`;
  const done = download().then(() => transfer.onProgress({ status }));
  const reply = streamed(deps, lines, done);
  return reply.kind === 'stream' ? { ...reply, headers: { 'Docker-Plugin-Name': name } } : reply;
}

function streamed({ disk }: Deps, lines: Channel<ProgressLine>, work: Promise<void>) {
  work.then(
    () => lines.close(),
    (error: unknown) => lines.fail(error),
  );
  return progress(progressLines(lines), disk);
}

function listed(plugins: readonly Plugin[], { query }: Call) {
  const filters = parseFilters(query, ['enabled', 'capability']);
  const isEnabled = booleanIn(filters, 'enabled');
  const hasCapability = ({ config }: Plugin) =>
    anyOf(filters, 'capability', (wanted) =>
      config.Interface.Types.some((type) => type.startsWith(`docker.${wanted.toLowerCase()}/`)),
    );
  return plugins
    .filter((plugin) => plugin.enabled === (isEnabled ?? plugin.enabled) && hasCapability(plugin))
    .map(pluginJson);
}

function pluginJson({ id, name, reference, enabled, config, effective }: Plugin) {
  return {
    Config: config,
    Enabled: enabled,
    Id: id,
    Name: name,
    PluginReference: reference,
    Settings: {
      Args: effective.Args.Value ?? [],
      Devices: effective.Linux.Devices ?? [],
      Env: environmentOf(effective),
      Mounts: effective.Mounts ?? [],
    },
  };
}
