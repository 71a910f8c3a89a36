import type { SessionInfo } from '../permissions.ts';
import { getPage, postPage } from './api.ts';

export function fetchSession(signal?: AbortSignal): Promise<SessionInfo> {
  return getPage<SessionInfo>('session', signal);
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
