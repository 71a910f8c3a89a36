// The Lua actions of forward authentication. HAProxy has no rule that sends a second request.

import type { Layout } from './layout.ts';

/** The header with which the action selects a target at the internal frontend. */
export const TARGET_HEADER = 'shoal-auth-target';
/** Maximum size of a relayed denial with its headers. HAProxy builds such a response in one buffer. */
const MAX_DENIAL_BYTES = 14_336;
const COOKIE_VARIABLE = 'txn.auth_cookie';
/** Each variable holds one cookie of an admitting response. HAProxy 2.6 runs no Lua action on its own responses. */
export const AUTH_COOKIE_VARIABLES = Array.from(
  { length: 10 },
  (_, index) => `${COOKIE_VARIABLE}${index + 1}`,
);

/** Headers that describe one connection or the framing of one message, and are therefore never copied to another. */
const HOP_HEADERS = [
  'connection',
  'content-length',
  'expect',
  'http2-settings',
  'keep-alive',
  'proxy-connection',
  'te',
  'trailer',
  'transfer-encoding',
  'upgrade',
];

const luaSet = (names: readonly string[]) => `{ ${names.map((name) => `["${name}"] = true`)} }`;

/**
 * Returns the script. Each request action sets a variable as its last step, so that the rules reject the
 * request after any failure, including an error in the script. An internal frontend connects to the target, so the
 * script parses only responses that HAProxy has validated.
 */
export const forwardAuthScript = (layout: Layout) => String.raw`local HOP = ${luaSet(HOP_HEADERS)}

-- Servers that pass headers as variables do not distinguish dashes from underscores or other punctuation.
local function canonical(name)
  return (name:gsub("%W", "-"))
end

local function headers_of(txn)
  return txn.f:req_hdrs():gmatch("([^:\r\n]+): ([^\r\n]*)\r\n")
end

local function names_of(list)
  local names = {}
  for name in (list or ""):gmatch("[^,]+") do names[name] = true end
  return names
end

core.register_action("remove-identity", { "http-req" }, function(txn)
  local listed = {}
  for name in pairs(names_of(txn:get_var("txn.identity_headers"))) do listed[canonical(name)] = true end
  for name in headers_of(txn) do
    if listed[canonical(name)] then txn.http:req_del_header(name) end
  end
  txn:set_var("txn.anonymous", true)
end)

-- Targets choose their policy by these headers, so no value of the client or a load balancer is passed on.
local function describes_request(key)
  return key == "host" or key == "forwarded" or key == "x-real-ip" or key == "${TARGET_HEADER}"
    or key:find("^x%-forwarded%-") or key:find("^x%-original%-")
end

local function request_of(txn, target, path)
  local host = txn:get_var("txn.host") .. ((txn.f:req_fhdr("host") or ""):match(":%d+$") or "")
  local scheme = txn.f:req_hdr("x-forwarded-proto")
  local client, method, uri = txn:get_var("txn.client"), txn.f:method(), txn.f:pathq()
  local lines = {
    "GET " .. path .. " HTTP/1.1",
    "${TARGET_HEADER}: " .. target,
    "host: " .. host,
    "x-forwarded-for: " .. client,
    "x-forwarded-host: " .. host,
    "x-forwarded-method: " .. method,
    "x-forwarded-proto: " .. scheme,
    "x-forwarded-uri: " .. uri,
    "x-original-method: " .. method,
    "x-original-url: " .. scheme .. "://" .. host .. uri,
    "x-real-ip: " .. client,
  }
  for name, value in headers_of(txn) do
    local key = canonical(name)
    if not HOP[key] and not describes_request(key) then lines[#lines + 1] = name .. ": " .. value end
  end
  return table.concat(lines, "\r\n") .. "\r\n\r\n"
end

-- Returns the final response without its body, or nil.
local function read_head(socket)
  for _ = 1, 10 do
    local status = tonumber((socket:receive("*l") or ""):match("^HTTP/1%.%d (%d%d%d)"))
    if not status then return nil end
    local response = { status = status, headers = {}, size = 0 }
    while true do
      local line = socket:receive("*l")
      if not line then return nil end
      if line == "" then break end
      local name, value = line:match("^([^:]+): ?(.*)$")
      name = name:lower()
      if name == "content-length" then response.length = tonumber(value) end
      if name == "transfer-encoding" then response.is_chunked = true end
      if not HOP[name] then
        response.headers[#response.headers + 1] = { name, value }
        response.size = response.size + #line + 8
      end
    end
    if status >= 200 then return response end
  end
end

-- Returns nil if the body is incomplete, late or longer than the limit.
local function read_body(socket, response, limit, is_late)
  local parts, size = {}, 0
  local function read(length)
    size = size + length
    local part = size <= limit and not is_late() and socket:receive(length)
    if not part or #part < length then return false end
    parts[#parts + 1] = part
    return true
  end
  if response.is_chunked then
    while true do
      local length = tonumber((socket:receive("*l") or ""):match("^%x+") or "", 16)
      if length == 0 then break end
      if not length or not read(length) or not socket:receive("*l") then return nil end
    end
  elseif not response.length then
    local body = response.status ~= 304 and limit > 0 and socket:receive(limit + 1)
    return body and #body <= limit and body or nil
  elseif response.length > 0 and not read(response.length) then
    return nil
  end
  return table.concat(parts)
end

-- Returns the target's response, or nil if the target gave no decision.
local function ask(txn, request, wait_ms)
  local deadline = txn.f:date(0, "ms") + wait_ms
  local socket = core.tcp()
  socket:settimeout(wait_ms / 1000)
  local response = socket:connect("unix@${layout.authSocket}") and socket:send(request) and read_head(socket)
  if response and response.status >= 500 then response = nil end
  if response and response.status >= 300 then
    local function is_late() return txn.f:date(0, "ms") > deadline end
    response.body = read_body(socket, response, ${MAX_DENIAL_BYTES} - response.size, is_late)
  end
  socket:close()
  return response
end

local function deny(txn, response)
  local reply = txn:reply()
  reply:set_status(response.status)
  for _, header in ipairs(response.headers) do
    if response.body or not header[1]:find("^content%-") then reply:add_header(header[1], header[2]) end
  end
  if txn.f:method() ~= "HEAD" then reply:set_body(response.body or "") end
  txn:set_var("txn.auth_error", "denied")
  txn:done(reply)
end

core.register_action("authenticate", { "http-req" }, function(txn)
  local target, path, wait_ms, listed = txn:get_var("txn.auth"):match("^([^,]+),([^,]+),(%d+),?(.*)$")
  local response = ask(txn, request_of(txn, target, txn.c:b64dec(path)), tonumber(wait_ms))
  if not response then return end
  if response.status >= 300 then return deny(txn, response) end
  local cookies = 0
  for _, header in ipairs(response.headers) do
    if header[1] == "set-cookie" and cookies < ${AUTH_COOKIE_VARIABLES.length} then
      cookies = cookies + 1
      txn:set_var("${COOKIE_VARIABLE}" .. cookies, header[2])
    end
  end
  txn:set_priv({ headers = response.headers, passed = names_of(listed) })
  txn:set_var("txn.authenticated", true)
end)

core.register_action("add-identity", { "http-req" }, function(txn)
  local decision, counts = txn:get_priv(), {}
  for name in pairs(decision.passed) do txn.http:req_del_header(name) end
  for _, header in ipairs(decision.headers) do
    local name, value = header[1], header[2]
    if decision.passed[name] then
      txn.http:req_add_header(name, value)
      counts[name] = (counts[name] or 0) + 1
      -- HAProxy silently omits a header that does not fit.
      if txn.f:req_fhdr_cnt(name) ~= counts[name] then return end
    end
  end
  txn:set_var("txn.identified", true)
end)
`;
