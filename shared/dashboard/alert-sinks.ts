// Adds, tests and removes alert sinks for the dashboard and for `shoal alert sink`.

import type { AlertSinkJson } from '../docker/api/alert-sinks.ts';
import { messageOf } from '../errors.ts';
import { EVENT_SINK_LABEL } from '../labels/names.ts';
import { type AlertSinkType, sinkSecretName } from '../model/cluster/alert-sink.ts';
import { SEVERITIES } from '../problems/kinds.ts';
import { statusOfError } from '../project/resolve/client.ts';
import type { ClusterApi } from '../project/steps/apply.ts';
import { requestReason } from '../reasons/read.ts';
import { base64Of } from '../text/base64.ts';

type Api = Pick<ClusterApi, 'get' | 'post' | 'remove'>;

/** The settings of a sink other than its secrets. The managers validate them. */
export type SinkSettings = Readonly<{
  type: AlertSinkType;
  /** The SMTP server. The URL of any other type is a secret. */
  url?: string | undefined;
  from?: string | undefined;
  to?: readonly string[] | undefined;
  username?: string | undefined;
  'min-severity'?: string | undefined;
  previews?: true | undefined;
  deployments?: true | undefined;
}>;

const PATH = '/cluster/alert-sinks';
/** The names of a sink's secrets add up to 20 characters, and can have 64. */
const NAME = /^[a-z0-9]([\w.-]{0,38}[a-z0-9])?$/i;

/** Returns why a name is invalid, without quoting it, because it can be a pasted URL. */
export function sinkNameFault(name: string): string | undefined {
  return NAME.test(name)
    ? undefined
    : 'invalid name: use up to 40 letters, digits, "-", "_" and "."';
}

export function listSinks(api: Api): Promise<readonly AlertSinkJson[]> {
  return api.get(PATH);
}

export async function checkSinkIsNew(api: Api, name: string): Promise<void> {
  if ((await listSinks(api)).some(({ Name }) => Name === name))
    throw new Error(`alert sink ${name} already exists: remove it, or specify another name`);
}

/**
 * Creates and tests a sink. After a failure, it removes what it has created, so that the attempt can be repeated.
 * `secrets` has the contents of the secrets, by the start of their key in the settings.
 */
export async function addSink(
  api: Api,
  name: string,
  settings: SinkSettings,
  secrets: ReadonlyMap<string, string>,
): Promise<void> {
  const create = async (kind: string, Name: string, text: string, Labels = {}) => {
    const Data = base64Of(new TextEncoder().encode(text));
    return (await api.post<{ ID: string }>(`/${kind}/create`, { Name, Labels, Data })).ID;
  };
  const names = [...secrets.keys()].map((key) => [`${key}-secret`, sinkSecretName(name, key)]);
  const config = JSON.stringify({ ...settings, ...Object.fromEntries(names) });
  const created: string[] = [];
  let id: string | undefined;
  try {
    for (const [key, text] of secrets) {
      const secret = sinkSecretName(name, key);
      // An interrupted attempt can have left the secret. The managers refuse its removal if a sink uses it.
      created.push(
        await create('secrets', secret, text).catch(async (error) => {
          if (statusOfError(error) !== 409) throw error;
          await removeSecret(api, secret);
          return create('secrets', secret, text);
        }),
      );
    }
    // The config is last, so that an interruption cannot leave a sink without its secrets.
    id = await create('configs', name, config, { [EVENT_SINK_LABEL]: '' });
    await testSink(api, name);
  } catch (error) {
    const result = await removeObjects(api, id, created).then(
      () => 'The sink was not added.',
      (failure) =>
        `The sink could not be removed (${messageOf(failure)}): run "shoal alert sink rm ${name}".`,
    );
    throw new Error(`${messageOf(error)}\n${result}`, { cause: error });
  }
}

export async function testSink(api: Api, name: string): Promise<void> {
  await api.post(`${PATH}/${encodeURIComponent(name)}/test`);
}

/** Removes a sink, and the secrets that `addSink` has created for it and that no other sink uses. */
export async function removeSink(api: Api, name: string): Promise<void> {
  const sinks = await listSinks(api);
  const sink = sinks.find(({ Name }) => Name === name);
  if (sink === undefined) throw new Error(`alert sink ${name} not found`);
  const own = sink.Secrets.filter((secret) => secret.startsWith(sinkSecretName(name, '')));
  const shared = sinks.flatMap((other) => (other === sink ? [] : other.Secrets));
  await removeObjects(
    api,
    sink.ID,
    own.filter((secret) => !shared.includes(secret)),
  );
}

/** Returns which alerts a sink receives. */
export function sinkFilterText({ MinSeverity, Previews, Deployments }: AlertSinkJson): string {
  if (MinSeverity === undefined) return 'heartbeats';
  const count = SEVERITIES.indexOf(MinSeverity) + 1;
  const others = [...(Previews ? ['previews'] : []), ...(Deployments ? ['deployments'] : [])];
  return [...SEVERITIES.slice(0, count), ...others].join(',');
}

/** Removes the config first, because the managers keep the secrets of an existing sink. */
async function removeObjects(
  api: Api,
  configId: string | undefined,
  secrets: readonly string[],
): Promise<void> {
  if (configId !== undefined) await api.remove(`/configs/${configId}`);
  for (const secret of secrets) {
    await removeSecret(api, secret).catch((error) => {
      if (requestReason(error)?.code !== 'secret-retained') throw error;
    });
  }
}

async function removeSecret(api: Api, secret: string): Promise<void> {
  await api.remove(`/secrets/${encodeURIComponent(secret)}`).catch((error) => {
    if (statusOfError(error) !== 404) throw error;
  });
}
