import { callerJson } from '../../../../shared/access/caller.ts';
import type {
  AuditLine,
  CreateCredentialRequest,
  NewCredential,
} from '../../../../shared/gen/shoal/v1/access.ts';
import {
  type AccessLimit,
  type Credential,
  type User,
  UserSpec,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { exact, flag, text, texts, uint64 } from '../../../../shared/json/codec.ts';
import { type Call, empty, HttpError, json, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { parseTime } from '../query/times.ts';

type Deps = Pick<EngineDeps, 'clock' | 'people'>;

/** Routes for the cluster's users, their tokens and the audit log. Docker has no equivalent. */
export function userRoutes(deps: Deps): Route[] {
  return [
    ['GET /caller', ({ caller }) => json(callerJson(caller))],
    ['GET /users', (call) => list(deps, call)],
    ['POST /users/create', (call) => create(deps, call)],
    ['POST /users/{name}/update', (call) => update(deps, call)],
    ['POST /users/{name}/unbind', (call) => unbind(deps, call)],
    ['POST /users/{name}/link', (call) => link(deps, call)],
    ['DELETE /users/{name}', (call) => remove(deps, call)],
    ['GET /tokens', (call) => listTokens(deps, call)],
    ['POST /tokens/create', (call) => createToken(deps, call)],
    ['DELETE /tokens/{id}', (call) => removeToken(deps, call)],
    ['GET /audit', (call) => audit(deps, call)],
  ];
}

type Permissions = { role: string; prefixes: string[]; labels: string[] };
const PERMISSIONS = {
  role: ['Role', text],
  prefixes: ['Prefixes', texts],
  labels: ['Labels', texts],
} as const;

export const userRequest = exact<
  Permissions & { name: string; mayUseHosts: boolean; password: string }
>({
  name: ['Name', text],
  ...PERMISSIONS,
  mayUseHosts: ['Hosts', flag],
  password: ['Password', text],
});

export const tokenRequest = exact<Permissions & { user: string; name: string; lifeMs: number }>({
  user: ['User', text],
  name: ['Name', text],
  ...PERMISSIONS,
  lifeMs: ['LifeMs', uint64],
});

async function list(deps: Deps, call: Call): Promise<Reply> {
  const { users, tokens } = await deps.people(call.caller).list(call.signal);
  const count = (id: string) => tokens.filter(({ userId }) => userId === id).length;
  return json(users.map((user) => ({ ...userJson(user), Tokens: count(user.id) })));
}

async function create(deps: Deps, call: Call): Promise<Reply> {
  const { password, ...given } = userRequest.decode(await call.json(), '');
  const userApi = deps.people(call.caller);
  const user = await userApi.createUser({ spec: specOf(given), password }, call.signal);
  const { users } = await userApi.list(call.signal);
  return json({ ...userJson(user), IsFirst: users.length === 1 }, 201);
}

/** Updates a user. The permissions and the password are each either replaced as a whole or left unchanged. */
async function update(deps: Deps, call: Call): Promise<Reply> {
  const body = await call.json();
  const { password, ...given } = userRequest.decode(body, '');
  const user = call.params.name ?? '';
  if (given.name !== '' && given.name !== user) {
    throw new HttpError(400, 'users cannot be renamed');
  }
  const names = Object.keys(body as object).map((name) => name.toLowerCase());
  const changesPermissions = names.some((name) => name !== 'password' && name !== 'name');
  const updated = await deps.people(call.caller).updateUser(
    {
      user,
      unbind: false,
      ...(changesPermissions && { spec: specOf({ ...given, name: user }) }),
      ...(names.includes('password') && { password }),
    },
    call.signal,
  );
  return json(userJson(updated));
}

async function unbind(deps: Deps, call: Call): Promise<Reply> {
  const request = { user: call.params.name ?? '', unbind: true };
  return json(userJson(await deps.people(call.caller).updateUser(request, call.signal)));
}

async function remove(deps: Deps, call: Call): Promise<Reply> {
  await deps.people(call.caller).removeUser(call.params.name ?? '', call.signal);
  return empty(204);
}

async function link(deps: Deps, call: Call): Promise<Reply> {
  const user = call.params.name ?? '';
  return await newCredential(deps, call, {
    ...NO_PERMISSIONS,
    kind: 'link',
    user,
    name: '',
    lifeMs: 0,
  });
}

const NO_PERMISSIONS = { role: '', limit: undefined };

async function listTokens(deps: Deps, call: Call): Promise<Reply> {
  const { users, tokens } = await deps.people(call.caller).list(call.signal);
  const names = new Map(users.map(({ id, spec }) => [id, spec?.name ?? '']));
  return json(tokens.map((token) => tokenJson(token, names.get(token.userId) ?? '')));
}

async function createToken(deps: Deps, call: Call): Promise<Reply> {
  const { user, name, lifeMs, role, ...limit } = tokenRequest.decode(await call.json(), '');
  return await newCredential(deps, call, { kind: 'token', user, name, lifeMs, role, limit });
}

async function newCredential(
  deps: Deps,
  call: Call,
  request: CreateCredentialRequest,
): Promise<Reply> {
  const credential = await deps.people(call.caller).createCredential(request, call.signal);
  return json(credentialJson(credential), 201);
}

async function removeToken(deps: Deps, call: Call): Promise<Reply> {
  await deps.people(call.caller).removeCredential(call.params.id ?? '', call.signal);
  return empty(204);
}

async function audit(deps: Deps, call: Call): Promise<Reply> {
  const { query, caller, signal } = call;
  const limit = query.get('limit') ?? '0';
  if (!/^\d{1,5}$/.test(limit)) {
    throw new HttpError(400, `invalid limit ${JSON.stringify(limit)}: use a number up to 10000`);
  }
  const sinceMs = parseTime('since', query.get('since'), deps.clock.now()) ?? 0;
  const { lines, missing } = await deps
    .people(caller)
    .audit(
      { sinceMs: Math.floor(sinceMs), who: query.get('who') ?? '', limit: Number(limit) },
      signal,
    );
  return json({ Changes: lines.map(auditJson), Missing: missing });
}

function specOf({
  name,
  role,
  prefixes,
  labels,
  mayUseHosts,
}: Permissions & { name: string; mayUseHosts: boolean }) {
  return UserSpec.fromPartial({ name, role, mayUseHosts, limit: { prefixes, labels } });
}

const limitJson = (limit: AccessLimit | undefined) => ({
  Prefixes: limit?.prefixes ?? [],
  Labels: limit?.labels ?? [],
});
const timeJson = (atMs: number) => (atMs === 0 ? null : new Date(atMs).toISOString());

function userJson({ id, meta, spec, providerAccount: account }: User) {
  return {
    ID: id,
    Name: spec?.name ?? '',
    Role: spec?.role ?? '',
    ...limitJson(spec?.limit),
    Hosts: spec?.role === 'admin' || spec?.mayUseHosts === true,
    ProviderAccount: account ? { Issuer: account.issuer, Subject: account.subject } : null,
    CreatedAt: timeJson(meta?.createdAtMs ?? 0),
  };
}

function tokenJson({ id, meta, name, role, limit, expiresAtMs }: Credential, user: string) {
  return {
    ID: id,
    Name: name,
    User: user,
    Role: role,
    ...limitJson(limit),
    CreatedAt: timeJson(meta?.createdAtMs ?? 0),
    ExpiresAt: timeJson(expiresAtMs),
  };
}

function credentialJson({ id, secret, expiresAtMs }: NewCredential) {
  return { ID: id, Secret: secret, ExpiresAt: timeJson(expiresAtMs) };
}

function auditJson(line: AuditLine) {
  return {
    At: timeJson(line.atMs),
    Who: line.who,
    Way: line.way,
    From: line.from,
    Host: line.host,
    Action: line.action,
    Kind: line.kind,
    Name: line.name,
    ID: line.id,
    Command: line.command,
    Result: line.result,
  };
}
