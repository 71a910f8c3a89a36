// Sets and removes headers. A rule cannot take a header's name from a map, so Lua applies the changes of a route.

import type { HeaderChange } from '../../../../shared/gen/shoal/v1/ingress.ts';
import type { RuleEffect } from './effect.ts';
import { found, has } from './rule-syntax.ts';
import { encodeText, optionTextExpression } from './texts.ts';

export const REQUEST_HEADERS: RuleEffect = {
  kind: 'rules',
  encode: (route, context) => encodeText('request-headers', linesOf(route.requestHeaders), context),
  rules: {
    prepare: (layout) => [
      `http-request set-var(txn.request_headers) ${optionTextExpression('request-headers', layout)} if ${has('request-headers')}`,
    ],
    request: () => [
      `http-request lua.change-request-headers if ${found('var(txn.request_headers)')}`,
    ],
  },
  // Some servers treat underscores in header names as dashes, so those spellings are removed too.
  script: () => `core.register_action("change-request-headers", { "http-req" }, function(txn)
  local http, changed = txn.http, {}
  local lines = txn:get_var("txn.request_headers")
  for name in lines:gmatch("([^:]+):[^\\n]*\\n") do changed[name:gsub("_", "-")] = true end
  for name in txn.sf:req_hdr_names():gmatch("[^,]+") do
    if changed[name:gsub("_", "-")] then http:req_del_header(name) end
  end
  for name, value in lines:gmatch("([^:]+):([^\\n]*)\\n") do
    if value ~= "" then http:req_add_header(name, value) end
  end
end)
`,
};

export const RESPONSE_HEADERS: RuleEffect = {
  kind: 'rules',
  encode: (route, context) =>
    encodeText('response-headers', linesOf(route.responseHeaders), context),
  rules: {
    prepare: (layout) => [
      `http-request set-var(txn.response_headers) ${optionTextExpression('response-headers', layout)} if ${has('response-headers')}`,
    ],
    response: () => [
      `http-response lua.change-response-headers if ${found('var(txn.response_headers)')}`,
    ],
  },
  script: () => `core.register_action("change-response-headers", { "http-res" }, function(txn)
  local http = txn.http
  for name, value in txn:get_var("txn.response_headers"):gmatch("([^:]+):([^\\n]*)\\n") do
    if value == "" then http:res_del_header(name) else http:res_set_header(name, value) end
  end
end)
`,
};

export const HSTS: RuleEffect = {
  kind: 'rules',
  encode: ({ hsts }, context) => encodeText('hsts', hsts, context),
  rules: {
    // RFC 6797 forbids the header in responses over plain HTTP.
    prepare: (layout) => [
      `http-request set-var(txn.hsts) ${optionTextExpression('hsts', layout)} if ${has('hsts')} { req.hdr(x-forwarded-proto) -m str https }`,
    ],
    response: () => [
      `http-after-response set-header strict-transport-security %[var(txn.hsts)] if ${found('var(txn.hsts)')}`,
    ],
  },
};

function linesOf(changes: readonly HeaderChange[]): string {
  return changes.map(({ name, value }) => `${name}:${value}\n`).join('');
}
