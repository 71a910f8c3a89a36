import type { SessionInfo } from '../permissions.ts';
import { getPage, postPage } from './api.ts';

let latest: SessionInfo | undefined;

export async function fetchSession(signal?: AbortSignal): Promise<SessionInfo> {
  latest = await getPage<SessionInfo>('session', signal);
  return latest;
}

/** A cluster has no name of its own, so this returns the context of `shoal dashboard`, or else the name of the manager. */
export function clusterName(): string {
  return latest?.context ?? latest?.host ?? location.host;
}

export function signIn(name: string, password: string): Promise<void> {
  return postPage('sign-in', { name, password });
}

export function changePassword(current: string, wanted: string): Promise<void> {
  return postPage('password', { current, wanted });
}

export async function signOut(): Promise<void> {
  await postPage('sign-out', {});
  location.reload();
}
