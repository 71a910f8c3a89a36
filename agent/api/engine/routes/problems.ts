import { type Call, json, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { problemsJson } from '../json/problems.ts';

type Deps = Pick<EngineDeps, 'access' | 'clock'>;

export function problemRoutes(deps: Deps): Route[] {
  return [['GET /problems', (call) => list(deps, call)]];
}

async function list({ access, clock }: Deps, call: Call): Promise<Reply> {
  const listed = await access.control(call.caller).problems(call.signal);
  return json(problemsJson(listed, clock.now()));
}
