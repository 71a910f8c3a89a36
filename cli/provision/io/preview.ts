import {
  MAINTENANCE_PATH,
  type NodeLossJson,
  type NodePreviewJson,
} from '../../../shared/docker/api/maintenance.ts';
import { type Engine, EngineError } from '../../engine/io/engine.ts';
import { repeat } from '../../follow/io/repeat.ts';
import { warn } from '../../output/io/output.ts';

type Api = Pick<Engine, 'post'>;

/** Returns what a plan would do. */
export async function previewPlan(api: Api, Plan: object): Promise<readonly NodePreviewJson[]> {
  const request = { Action: 'preview', Plan };
  const preview = () => api.post<{ Previews: NodePreviewJson[] }>(MAINTENANCE_PATH, request);
  return (await repeat(preview)).Previews;
}

/** Prints the warnings of a plan's preview, and returns the preview. If the managers refuse the preview, the operation itself reports why. */
export async function warnAboutMemory(api: Api, Plan: object): Promise<readonly NodePreviewJson[]> {
  const previews = await previewPlan(api, Plan).catch((error: unknown) => {
    if (error instanceof EngineError) return [];
    throw error;
  });
  for (const { Warning } of previews) if (Warning) warn(Warning);
  return previews;
}

/**
 * Returns what delays the removal of a node, and what its loss would do. With `TimeoutMs`, the leader asks the node for its
 * present data.
 */
export async function previewRemoval(
  api: Api,
  nodeId: string,
  TimeoutMs?: number,
): Promise<Readonly<{ obstacle: string; loss?: NodeLossJson | undefined }>> {
  try {
    const [preview] = await previewPlan(api, { Kind: 'removal', Nodes: [nodeId], TimeoutMs });
    return { obstacle: preview?.Obstacle ?? '', loss: preview?.Loss };
  } catch (error) {
    if (!(error instanceof EngineError)) throw error;
    // A preview needs the permission to use hosts, and a removal does not. The managers check the blockers again anyway.
    if (error.status === 403) return { obstacle: '' };
    throw error;
  }
}
