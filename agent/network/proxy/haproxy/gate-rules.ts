// The old worker applies changes while a new worker loads, so the new worker's files can be outdated when it starts. Its
// requests wait at a gate until shoald has applied the difference.

import type { Layout } from './layout.ts';

/** The gate is closed while `Layout.loaded` has this key. */
export const GATE_KEY = 'gate';
/** Is unset once a request has found the gate open, so that later requests need no lookup. */
const CLOSED = 'proc.gate_closed';
/** The gate opens after this time even without shoald. */
const MAX_WAIT_MS = 5000;

/** The end of the configuration for a reload. */
export const CLOSE_GATE = `global\n  set-var ${CLOSED} bool(1)\n`;

export const GATE_RULE = `http-request lua.gate if { var(${CLOSED}) -m bool }`;

export const gateScript = (layout: Layout) => `local loaded = Map.new("${layout.loaded}", Map._str)
local gate_deadline
core.register_action("gate", { "http-req" }, function(txn)
  gate_deadline = gate_deadline or txn.f:date(${MAX_WAIT_MS}, "ms")
  while loaded:lookup("${GATE_KEY}") and txn.f:date(0, "ms") < gate_deadline do core.msleep(5) end
  txn:unset_var("${CLOSED}")
end)
`;
