import { tokenRequest, userRequest } from '../../../agent/api/engine/routes/users.ts';
import { NO_CONTENT, returns, type Section } from './operation.ts';
import {
  array,
  boolean,
  fromCodec,
  integer,
  nullable,
  object,
  ref,
  string,
  time,
  withFields,
} from './schema.ts';

const SCOPE_NOTES = {
  Prefixes: 'The scope includes objects whose names start with one of these prefixes.',
  Labels: 'The scope includes objects with one of these labels, as `KEY` or `KEY=VALUE`.',
};
const SCOPE = {
  Prefixes: array(string(), SCOPE_NOTES.Prefixes),
  Labels: array(string(), SCOPE_NOTES.Labels),
};
const ROLE = '`viewer`, `operator` or `admin`.';
const TOKEN_ROLE = "A role below the user's. If empty, the token has the user's role.";
const HOSTS = 'Whether the user has the hosts permission.';
const EXPIRES_AT = nullable(time(), 'Null if the credential never expires.');

const USER = object({
  ID: string(),
  Name: string(),
  Role: string(ROLE),
  ...SCOPE,
  Hosts: boolean(HOSTS),
  ProviderAccount: nullable(
    object({ Issuer: string(), Subject: string() }),
    'The OpenID Connect account that the user is bound to.',
  ),
  CreatedAt: nullable(time()),
});

const CREDENTIAL = returns(
  'The secret, which cannot be retrieved again.',
  ref('NewCredential'),
  201,
);

export const USERS: Section = {
  name: 'Users',
  description: 'Users, API tokens and the audit log. See docs/guides/access.md.',
  schemas: {
    User: USER,
    UserRequest: fromCodec(userRequest, {
      Name: 'Name of the user. It cannot be changed.',
      Role: ROLE,
      ...SCOPE_NOTES,
      Hosts: HOSTS,
      Password: 'Password for the dashboard. If empty, the user has no password.',
    }),
    NewCredential: object({ ID: string(), Secret: string(), ExpiresAt: EXPIRES_AT }),
  },
  operations: {
    'GET /caller': {
      id: 'CallerInspect',
      summary: 'Get your own name and permissions',
      role: 'viewer',
      responses: returns('The caller of this request.', ref('Caller')),
    },
    'GET /users': {
      id: 'UserList',
      summary: 'List users',
      role: 'admin',
      responses: returns(
        'All users.',
        array(withFields(USER, { Tokens: integer("Number of the user's tokens.") })),
      ),
    },
    'POST /users/create': {
      id: 'UserCreate',
      summary: 'Create a user',
      role: 'admin',
      body: { schema: ref('UserRequest') },
      responses: returns(
        'The new user.',
        withFields(USER, { IsFirst: boolean("Whether this is the cluster's only user.") }),
        201,
      ),
    },
    'POST /users/{name}/update': {
      id: 'UserUpdate',
      summary: "Change a user's permissions or password",
      description:
        'If the body has any of `Role`, `Prefixes`, `Labels` and `Hosts`, all four are replaced. The password changes only if the body has `Password`.',
      role: 'admin',
      body: { schema: ref('UserRequest') },
      responses: returns('The updated user.', ref('User')),
    },
    'POST /users/{name}/unbind': {
      id: 'UserUnbind',
      summary:
        "Remove a user's binding to an OpenID Connect account, and close the user's sessions",
      role: 'admin',
      responses: returns('The updated user.', ref('User')),
    },
    'POST /users/{name}/link': {
      id: 'UserLink',
      summary: 'Create a secret that signs in to the dashboard once, within ten minutes',
      role: 'admin',
      responses: CREDENTIAL,
    },
    'DELETE /users/{name}': {
      id: 'UserDelete',
      summary: 'Remove a user',
      role: 'admin',
      responses: NO_CONTENT,
    },
    'GET /tokens': {
      id: 'TokenList',
      summary: 'List API tokens',
      role: 'admin',
      responses: returns(
        'All tokens, without their secrets.',
        array(
          object({
            ID: string(),
            Name: string(),
            User: string('Name of the user.'),
            Role: string(TOKEN_ROLE),
            ...SCOPE,
            CreatedAt: nullable(time()),
            ExpiresAt: EXPIRES_AT,
          }),
        ),
      ),
    },
    'POST /tokens/create': {
      id: 'TokenCreate',
      summary: 'Create an API token',
      description: "The token's scope applies in addition to the user's.",
      role: 'admin',
      body: {
        schema: fromCodec(tokenRequest, {
          User: 'Name of the user whose permissions the token has.',
          Name: 'Name of the token.',
          Role: TOKEN_ROLE,
          ...SCOPE_NOTES,
          LifeMs: 'Lifetime in milliseconds. With 0, the token never expires.',
        }),
      },
      responses: CREDENTIAL,
    },
    'DELETE /tokens/{id}': {
      id: 'TokenDelete',
      summary: 'Revoke an API token',
      role: 'admin',
      responses: NO_CONTENT,
    },
    'GET /audit': {
      id: 'AuditList',
      summary: 'Read the audit log',
      role: 'admin',
      query: {
        'since?': string('A Unix time, an RFC 3339 time, or a duration such as `24h`.'),
        'who?': string('Return only the entries of this user.'),
        'limit?': integer(
          'Maximum number of entries, counted from the newest. The default is 100.',
        ),
      },
      responses: returns(
        'The entries of all managers.',
        object({
          Changes: array(
            object({
              At: nullable(time()),
              Who: string(),
              Way: string('How the caller authenticated, such as `socket` or `token`.'),
              From: string("Address of the client. Empty for a node's local socket."),
              Host: string('The node that received the request.'),
              Action: string('For example `create`, `update`, `remove` or `sign-in`.'),
              Kind: string('Kind of the object.'),
              Name: string('Name of the object.'),
              ID: string('ID of the object.'),
              Command: string(
                'The command that ran in a task, or the path or port that was accessed.',
              ),
              Result: string('`done`, or the error code.'),
            }),
            'Oldest first.',
          ),
          Missing: array(string(), 'Managers that did not respond, and whose entries are missing.'),
        }),
      ),
    },
  },
};
