// Step 5 of a deployment creates the networks, secrets, configs and volumes of the services, and uploads shipped files.

import { messageOf } from '../../shared/errors.ts';
import { withoutGeneratedVolumes } from '../../shared/project/plan/brief.ts';
import { filledVolumes } from '../../shared/project/plan/carries.ts';
import { prepareBinds } from '../../shared/project/resolve/bind-conflicts.ts';
import type { Shipment } from '../../shared/project/resolve/shipments.ts';
import type { SummaryLine } from '../../shared/project/resolve/summary-line.ts';
import { changeLocation } from '../../shared/project/resolve/volume-locations.ts';
import { changesService } from '../../shared/project/steps/release.ts';
import { hasGeneratedName } from '../../shared/project/steps/steps.ts';
import type { Engine } from '../engine/io/engine.ts';
import { repeat } from '../follow/io/repeat.ts';
import { isTerminal, printLine, warn } from '../output/io/output.ts';
import { replaceVolumeSecrets } from '../volume/io/volume-update.ts';
import { mergedSummary } from './merged-lines.ts';
import type { DeployOptions } from './options.ts';
import type { Planned } from './plan/plan.ts';
import { runStep } from './steps.ts';

export async function upload(
  engine: Engine,
  { change, findings }: Planned,
  { reporting, signal }: DeployOptions,
): Promise<void> {
  const { steps, storage } = change;
  const { isVerbose } = reporting;
  // The summary describes what a volume starts with unless it gets carried data.
  const filled = filledVolumes(findings);
  const summary = storage.summary.filter(({ volume = '' }) => !filled.includes(volume));
  if (steps.length > 0) summaryLines(summary, isVerbose).forEach(printLine);
  for (const step of steps.filter((each) => !changesService(each)))
    await runStep(engine, step, signal, isVerbose || !hasGeneratedName(step));
  for (const { kind, objects, current } of change.outdated) {
    if (kind === 'secret' && current !== undefined)
      await replaceVolumeSecrets(engine, new Set(objects.map(({ ID }) => ID)), current);
  }
  await uploadBlobs(engine, storage.shipments);
  await prepareBinds(engine, change.stack, change.binds);
  for (const { volume, nodeId } of storage.adoptions.filter((one) => !filled.includes(one.volume)))
    await repeat(() => changeLocation(engine, volume, { Action: 'restored', Node: nodeId }));
}

function summaryLines(summary: readonly SummaryLine[], isVerbose: boolean): string[] {
  if (isVerbose) return summary.map(({ text }) => text);
  const fresh = summary.filter(({ isDeployed }) => !isDeployed);
  return isTerminal()
    ? mergedSummary(fresh)
    : fresh.map(({ text }) => withoutGeneratedVolumes(text));
}

/** Uploads the blobs that the manager lacks. Their secrets must exist. */
async function uploadBlobs(engine: Engine, shipments: readonly Shipment[]): Promise<void> {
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
