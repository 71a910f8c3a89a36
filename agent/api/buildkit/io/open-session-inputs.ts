import type { SessionInputs } from '../session-inputs.ts';
import { type BuildInputsDeps, openInputs } from './build-inputs.ts';
import { SessionClient } from './session-client.ts';
import { TreeThread } from './tree-thread.ts';

export function openSessionInputs(deps: Omit<BuildInputsDeps, 'thread'>): SessionInputs {
  // The worker thread starts when a client first sends a directory.
  const thread = new TreeThread();
  return {
    open: (request) => openInputs({ ...deps, thread }, request),
    client: (session) => {
      const secrets = new SessionClient(session, { folder: deps.runDir, log: deps.log });
      return { secrets, close: () => secrets.close() };
    },
  };
}
