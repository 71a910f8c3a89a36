import type { AutoscalingJson } from '../../../../shared/docker/api/extensions.ts';
import type { ServiceJson } from '../../../../shared/docker/api/swarm.ts';
import { messageOf } from '../../../../shared/errors.ts';
import { hasSourceLabels } from '../../../../shared/model/autoscale/source-references.ts';
import { printable } from '../../../../shared/text/text.ts';
import type { Engine } from '../../../engine/io/engine.ts';
import { printLine } from '../../../output/io/output.ts';

/** Has the leader read each metric source of the services, and prints the values. Returns a warning for each error. */
export async function printSources(
  engine: Engine,
  services: readonly ServiceJson[],
): Promise<string[]> {
  const scaled = services.filter(({ Spec }) => hasSourceLabels(Spec.Labels ?? {}));
  const readings = await Promise.all(scaled.map((service) => readSources(engine, service)));
  const warnings: string[] = [];
  for (const { service, Name, Value, Error: error } of readings.flat()) {
    if (error === undefined) printLine(printable(`  ${service} scales on ${Name}, now ${Value}`));
    else warnings.push(printable(`${service} cannot read ${Name}: ${error}`));
  }
  return warnings;
}

type Reading = NonNullable<AutoscalingJson['Sources']>[number] & Readonly<{ service: string }>;

async function readSources(engine: Engine, { ID, Spec }: ServiceJson): Promise<Reading[]> {
  const service = Spec.Name;
  try {
    const state = await engine.get<AutoscalingJson>(
      `/services/${ID}/autoscale?records=false&sources=true`,
    );
    return (state.Sources ?? []).map((reading) => ({ ...reading, service }));
  } catch (error) {
    return [{ service, Name: 'its metric sources', Error: messageOf(error) }];
  }
}
