import { MIGRATE_HELPER_LABEL } from '../../../shared/labels/names.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { IMAGE_NAME } from './helper-image.ts';

const LABELLED = { label: [MIGRATE_HELPER_LABEL] };

export async function removeHelperServices(from: Engine): Promise<void> {
  const services = await from.get<{ ID: string }[]>('/services', LABELLED);
  for (const { ID } of services) await from.remove(`/services/${ID}`);
}

/**
 * Removes the temporary helper containers and images from Docker, including any left by a killed run. If Docker is a
 * swarm manager, helper services are removed too.
 */
export async function removeHelpers(from: Engine, isManager: boolean): Promise<void> {
  if (isManager) await removeHelperServices(from);
  const containers = await from.get<{ Id: string }[]>('/containers/json?all=1', LABELLED);
  for (const { Id } of containers) await from.remove(`/containers/${Id}?force=1`);
  const images = await from.get<{ Id: string }[]>('/images/json', { reference: [IMAGE_NAME] });
  for (const { Id } of images) await from.remove(`/images/${Id}?force=1`);
}
