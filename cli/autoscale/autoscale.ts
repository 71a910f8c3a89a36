import type { AutoscalingJson } from '../../shared/docker/api/extensions.ts';
import { Entry, PlaceError } from '../../shared/project/compose/reader.ts';
import { labelsOfCompose, settingsOfTree } from '../../shared/project/compose/x-autoscale.ts';
import { canaryLabels } from '../../shared/project/compose/x-canary.ts';
import { httpLabels } from '../../shared/project/compose/x-http.ts';
import { availabilityGroupLabels } from '../../shared/project/compose/x-labels.ts';
import type { Engine } from '../engine/io/engine.ts';
import { yamlFile, yamlText } from '../files/io/yaml-file.ts';
import { type AutoscaleFlags, settingsChange } from './autoscale-flags.ts';
import { autoscaleText, explainText, replayText, topText } from './autoscale-text.ts';

/** Output of a command, in both JSON and human-readable form. */
export type Output = Readonly<{ json: unknown; text: string }>;

type Options = AutoscaleFlags & Readonly<{ file?: string; replay?: boolean }>;

const pathOf = (name: string) => `/services/${encodeURIComponent(name)}/autoscale`;

/** Implements `service autoscale NAME`. Applies the flags, then returns the settings in effect. */
export async function serviceAutoscale(
  engine: Engine,
  name: string,
  { file, replay, ...flags }: Options,
  warn: (text: string) => void,
): Promise<Output> {
  const byFlags = settingsChange(flags);
  if (file !== undefined && byFlags !== undefined) {
    throw new Error(
      '--file replaces all settings and cannot be combined with other settings flags',
    );
  }
  const change = file === undefined ? byFlags : { Set: await readSettingsFile(file), Unset: ['*'] };
  if (change !== undefined) {
    const { Warnings } = await engine.post<{ Warnings: string[] | null }>(pathOf(name), change);
    for (const warning of Warnings ?? []) warn(warning);
  }
  const state = await engine.get<AutoscalingJson>(`${pathOf(name)}${replay ? '?replay=1' : ''}`);
  return { json: state, text: replay ? replayText(state) : autoscaleText(state) };
}

async function readSettingsFile(file: string): Promise<Record<string, string>> {
  const tree = await yamlFile(file);
  const isWrapped = typeof tree === 'object' && tree !== null && 'x-autoscale' in tree;
  return settingsOfTree(isWrapped ? tree['x-autoscale'] : tree);
}

/** Implements `service explain NAME`. The text is empty for a service that has never been autoscaled. */
export async function serviceExplain(engine: Engine, name: string) {
  const state = await engine.get<AutoscalingJson>(pathOf(name));
  const isScaled = state.Effective !== undefined || state.Records.length > 0;
  return { json: state, text: isScaled ? explainText(state) : '' };
}

/** Returns the load and the targets of the autoscaled services. */
export async function autoscaledServices(engine: Engine): Promise<Output> {
  const states = await engine.get<AutoscalingJson[]>('/autoscale');
  return { json: states, text: topText(states) };
}

/**
 * Implements `compose autoscale FILE`. Returns an override Compose file that expresses the x-autoscale, x-http,
 * x-canary and x-availability-group keys as labels.
 */
export async function composeAutoscale(file: string): Promise<Output> {
  const tree = await yamlFile(file);
  const labels = labelsOfCompose(tree);
  const root = new Entry(tree, '');
  for (const [name, service] of root.at('services').isGiven ? root.at('services').entries : []) {
    const routes = httpLabels(service, {
      secret: (key) => fixedSecretName(root, key),
      service: (key, place) => fixedServiceName(root, key, place),
    });
    const added = {
      ...routes,
      ...canaryLabels(service.value),
      ...availabilityGroupLabels(service.value),
    };
    if (Object.keys(added).length > 0) labels[name] = { ...labels[name], ...added };
  }
  if (Object.keys(labels).length === 0)
    throw new Error(`${file}: no service has an x-autoscale key or an x-http key`);
  const services = Object.fromEntries(
    Object.entries(labels).map(([name, serviceLabels]) => [
      name,
      { deploy: { labels: serviceLabels } },
    ]),
  );
  // `docker stack deploy` rejects files with different versions, and treats a missing version as the latest one.
  const override = { ...root.at('version').as('version', ({ text }) => text), services };
  return { json: override, text: await yamlText(override) };
}

/** Returns the name of a secret in the cluster. An override file cannot depend on the name of the stack. */
function fixedSecretName(root: Entry, key: Entry): string {
  const secret = root.at('secrets').at(key.text);
  if (secret.at('name').isGiven) return secret.at('name').text;
  if (secret.at('external').value === true) return key.text;
  throw new PlaceError(
    key.path,
    `the name of secret ${key.text} depends on the stack: declare it with "name" or "external: true"`,
  );
}

function fixedServiceName(root: Entry, name: string, place: Entry): string {
  if (!root.at('services').entries.some(([key]) => key === name)) return name;
  throw new PlaceError(
    place.path,
    `the name of service ${name} depends on the stack: use its full name, such as shop_${name}`,
  );
}
