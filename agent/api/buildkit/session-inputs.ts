import type { ClientSecrets } from '../../builder/types.ts';
import type { BuildsDeps } from './builds.ts';
import type { Session } from './sessions.ts';

/** Provides the build inputs that a client supplies through its session. */
export interface SessionInputs {
  /** Fetches the Dockerfile and all contexts. They remain available until `close` is called. */
  readonly open: BuildsDeps['inputs'];
  /** Provides only the client's secrets and credentials, until `close` is called. */
  client(session: Session): Readonly<{ secrets: ClientSecrets; close: () => Promise<void> }>;
}
