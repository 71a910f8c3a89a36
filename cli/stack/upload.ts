// Keeps the secrets of shipped files in step with the services, and uploads their blobs.

import type { FileJson, ServiceJson } from '../../shared/docker/api/swarm.ts';
import { messageOf } from '../../shared/errors.ts';
import { SHIPPED_LABEL, STACK_LABEL } from '../../shared/labels/names.ts';
import { type Shipment, shipmentCreations } from '../../shared/project/resolve/shipments.ts';
import type { Step } from '../../shared/project/steps/steps.ts';
import type { Engine } from '../engine/io/engine.ts';
import { repeat } from '../follow/io/repeat.ts';
import { printLine, warn } from '../output/io/output.ts';

/**
 * Returns the steps that create the missing secrets, and the secrets that neither the deployment nor a rollback needs.
 */
export async function shipmentSteps(
  engine: Engine,
  stack: string,
  shipments: readonly Shipment[],
): Promise<Readonly<{ steps: readonly Step[]; outdated: readonly FileJson[] }>> {
  const ofStack = `${STACK_LABEL}=${stack}`;
  const secrets = await engine.get<FileJson[]>('/secrets', { label: [ofStack, SHIPPED_LABEL] });
  const services =
    secrets.length === 0 ? [] : await engine.get<ServiceJson[]>('/services', { label: [ofStack] });
  const needed = new Set([
    ...shipments.map(({ secret }) => secret),
    ...services
      .flatMap(({ Spec, PreviousSpec }) => [Spec, PreviousSpec])
      .flatMap((spec) => spec?.TaskTemplate.ContainerSpec?.Secrets ?? [])
      .map(({ SecretName }) => SecretName),
  ]);
  const steps = shipmentCreations(stack, shipments, secrets);
  return { steps, outdated: secrets.filter(({ Spec }) => !needed.has(Spec.Name)) };
}

/** Uploads the blobs that the manager lacks. Their secrets must exist. */
export async function uploadBlobs(engine: Engine, shipments: readonly Shipment[]): Promise<void> {
  for (const { source, secret, package: made } of shipments) {
    const path = `/secrets/${encodeURIComponent(secret)}/blob`;
    if (made?.blob === undefined || (await engine.get<{ Stored: boolean }>(path)).Stored) continue;
    printLine(`Uploading ${source}`);
    const { data } = made.blob;
    const body = async function* () {
      yield data;
    };
    const upload = () => engine.send(path, body(), 'application/octet-stream');
    const response = await repeat(upload).catch((cause) => {
      throw new Error(`cannot upload ${source}: ${messageOf(cause)}`, { cause });
    });
    for (const warning of (JSON.parse(response) as { Warnings: string[] }).Warnings)
      warn(`${source}: ${warning}`);
  }
}
