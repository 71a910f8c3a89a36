import type { Layout } from './layout.ts';
import { uploadRules } from './miss-rules.ts';
import { abandonedRule, DEFAULT_TIMEOUT_MS } from './response-rules.ts';
import { field, has } from './rule-syntax.ts';

const MAX_HELD_PER_ROUTE = 1000;
const MAX_HOLD_MS = 600_000;

/** Holds a request while its service has no task. */
export function holdRules(): string[] {
  const hasNoTask = `${has('hold')} { var(txn.backend),nbsrv eq 0 }`;
  return [
    `http-request track-sc2 var(txn.backend) table held if ${has('hold')}`,
    `http-request set-var(txn.patience) int(${DEFAULT_TIMEOUT_MS}) if ${has('hold')}`,
    `http-request set-var(txn.patience) ${field('timeout')} if ${has('hold')} ${has('timeout')}`,
    `http-request lua.hold if ${has('hold')} { sc2_conn_cur le ${MAX_HELD_PER_ROUTE} }`,
    ...uploadRules(hasNoTask),
    abandonedRule(hasNoTask),
    // The backend counts a released request again.
    `http-request sc-inc-gpc0(2) if ${has('hold')}`,
  ];
}

/**
 * Waits for the backend's first server, a reload or the route's removal. The message wakes shoald, and the polling slows as
 * more requests wait. `txn.received` is the time of the request's last byte so far.
 */
export const holdScript = (
  layout: Layout,
) => `local owners = Map.new("${layout.map('owners')}", Map._str)
core.register_action("hold", { "http-req" }, function(txn)
  local backend = txn:get_var("txn.backend")
  local deadline = txn.f:date(0, "ms") + math.min(tonumber(txn:get_var("txn.patience")), ${MAX_HOLD_MS})
  local size
  core.Debug("held " .. backend)
  while txn.c:nbsrv(backend) == 0 and txn.f:date(0, "ms") < deadline do
    if txn.req:input() ~= size then
      size = txn.req:input()
      txn:set_var("txn.received", txn.f:date(0, "ms"))
    end
    local stopping = txn.f:stopping()
    if stopping == true or stopping == 1 then return end
    if owners:lookup(backend) ~= txn:get_var("txn.owner") then return end
    core.msleep(4 + txn.f:sc2_conn_cur() // 20)
  end
end)
`;
