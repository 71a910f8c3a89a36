import { isShoalError, ShoalError } from '../../../shared/errors.ts';
import type { ProviderAnswer, ProviderRequest } from '../../../shared/gen/shoal/v1/access.ts';
import type { Config, ProviderAccount, UserSpec } from '../../../shared/gen/shoal/v1/objects.ts';
import { exact, flag, list, text, texts } from '../../../shared/json/codec.ts';
import { isObject } from '../../../shared/json/fields.ts';
import { SIGN_IN_LABEL } from '../../../shared/labels/names.ts';
import { decodeText } from '../../../shared/text/decode.ts';
import { precondition } from '../../model/errors.ts';
import { secretData, textData } from '../../model/secret-data.ts';
import type { ReadView } from '../../store/types.ts';
import { CLIENT_AUTH_METHODS, type ClientAuthMethod } from './client-auth.ts';
import { userBoundTo } from './provider-account.ts';
import { checkedSpec } from './users.ts';

type GroupPermissions = Readonly<{ group: string; rights: UserSpec }>;

/**
 * An identity that the provider has verified. `rights` are the permissions that its groups grant, or undefined to keep
 * the user's stored permissions.
 */
export type VerifiedIdentity = Readonly<{
  name: string;
  account: ProviderAccount;
  rights: UserSpec | undefined;
}>;

export type ProviderSettings = Readonly<{
  issuer: string;
  clientId: string;
  /** The name of the cluster secret that holds the client secret, or empty for a public client. */
  clientSecret: string;
  /** How the client secret is sent. If undefined, the provider's discovery document decides. */
  clientAuth: ClientAuthMethod | undefined;
  /** The claim that holds the user name. */
  claim: string;
  /** The claim that lists the user's groups. */
  groupsClaim: string;
  /**
   * Maps groups to permissions. A user gets the permissions of the first matching entry. If the list is empty, users
   * and permissions are managed manually.
   */
  groups: readonly GroupPermissions[];
}>;

/**
 * The OpenID Connect protocol, implemented in `io/oidc-client.ts`. `secret` is the client secret, or empty for a public
 * client.
 */
export interface OidcClient {
  begin(
    settings: ProviderSettings,
    secret: string,
    redirectUrl: string,
    signal?: AbortSignal,
  ): Promise<ProviderRequest>;
  /** Finishes a sign-in and returns the verified claims. Throws ShoalError `unauthenticated`. */
  finish(
    settings: ProviderSettings,
    secret: string,
    answer: ProviderAnswer,
    signal?: AbortSignal,
  ): Promise<Readonly<Record<string, unknown>>>;
}

const KEYS = [
  'issuer',
  'client-id',
  'client-secret',
  'client-auth',
  'claim',
  'groups-claim',
  'groups',
];

/** Signs users in through the cluster's identity provider. */
export class ProviderSignIn {
  readonly #view: ReadView;
  readonly #client: OidcClient;

  constructor(view: ReadView, client: OidcClient) {
    this.#view = view;
    this.#client = client;
  }

  isConfigured(): boolean {
    return this.#config() !== undefined;
  }

  /**
   * Starts a sign-in and returns the URL to redirect the browser to. The URL is empty if the cluster has no identity
   * provider.
   */
  async begin(redirectUrl: string, signal?: AbortSignal): Promise<ProviderRequest> {
    const settings = this.#settings();
    if (settings === undefined) return { url: '', state: '' };
    return await this.#client.begin(settings, this.#secretOf(settings), redirectUrl, signal);
  }

  /** Finishes a sign-in and returns the verified identity. Throws ShoalError `unauthenticated`. */
  async finish(answer: ProviderAnswer, signal?: AbortSignal): Promise<VerifiedIdentity> {
    const settings = this.#settings();
    if (settings === undefined)
      throw precondition('no identity provider is configured for this cluster');
    const secret = this.#secretOf(settings);
    const claims = await this.#client.finish(settings, secret, answer, signal);
    const name = claims[settings.claim];
    if (typeof name !== 'string' || name === '') {
      throw unauthenticated(`the identity provider did not return the claim ${settings.claim}`);
    }
    const { iss: issuer = settings.issuer, sub: subject } = claims;
    if (typeof issuer !== 'string' || typeof subject !== 'string' || subject === '') {
      throw unauthenticated('the ID token from the identity provider has no issuer or subject');
    }
    const account = { issuer, subject };
    // Require a verified email address, because some providers let users enter someone else's address.
    if (settings.claim === 'email' && !isTrue(claims.email_verified)) {
      throw unauthenticated(
        `the identity provider has not verified the email address ${name}: use another claim, for example preferred_username`,
      );
    }
    if (settings.groups.length > 0) {
      return { name, account, rights: permissionsOf(settings, claims, name) };
    }
    const user = userBoundTo(this.#view, account) ?? this.#view.byName('user', name);
    if (user !== undefined) return { name, account, rights: undefined };
    throw unauthenticated(
      `the identity provider authenticated you as ${name}, but the cluster has no such user: ask an administrator to add it`,
    );
  }

  #settings(): ProviderSettings | undefined {
    const config = this.#config();
    return config && parseProvider(textData(config));
  }

  #config(): Config | undefined {
    const [config] = [...this.#view.all('config')]
      .filter(({ spec }) => spec?.labels[SIGN_IN_LABEL] !== undefined)
      .sort((a, b) => ((a.spec?.name ?? '') < (b.spec?.name ?? '') ? -1 : 1));
    return config;
  }

  #secretOf({ clientSecret }: ProviderSettings): string {
    if (clientSecret === '') return '';
    const data = secretData(this.#view, clientSecret);
    if (data !== undefined) return decodeText(data, `sign-in: secret ${clientSecret}`).trim();
    throw precondition(
      `sign-in: secret ${clientSecret}, specified in client-secret, was not found`,
    );
  }
}

/** Parses the identity provider config. Throws ShoalError `invalid-argument` that names the invalid key. */
export function parseProvider(data: Uint8Array): ProviderSettings {
  const values = parseObject(data);
  const unknown = Object.keys(values).find((key) => !KEYS.includes(key));
  if (unknown !== undefined)
    throw invalidSetting(unknown.slice(0, 100), `unknown key: expected one of ${KEYS.join(', ')}`);
  const groups = groupList.decode(values.groups, 'groups').map(({ group, ...given }) => {
    if (group === '') throw invalidSetting('groups', 'each entry requires a "group" name');
    return { group, rights: configuredPermissions(group, given) };
  });
  const stringSetting = (key: string, fallback?: string): string => {
    const value = values[key] ?? fallback;
    if (typeof value === 'string' && (value !== '' || fallback === '')) return value;
    throw invalidSetting(key, 'must be a non-empty string');
  };
  const clientAuth = CLIENT_AUTH_METHODS.find((method) => method === values['client-auth']);
  if (clientAuth === undefined && values['client-auth'] !== undefined) {
    throw invalidSetting('client-auth', `use ${CLIENT_AUTH_METHODS.join(' or ')}`);
  }
  return {
    issuer: checkIssuer(stringSetting('issuer')),
    clientId: stringSetting('client-id'),
    clientSecret: stringSetting('client-secret', ''),
    clientAuth,
    claim: stringSetting('claim', 'email'),
    groupsClaim: stringSetting('groups-claim', 'groups'),
    groups,
  };
}

type ConfiguredPermissions = { role: string; prefixes: string[]; labels: string[]; hosts: boolean };

const groupList = list(
  exact<ConfiguredPermissions & { group: string }>({
    group: ['group', text],
    role: ['role', text],
    prefixes: ['prefixes', texts],
    labels: ['labels', texts],
    hosts: ['hosts', flag],
  }),
);

function configuredPermissions(
  group: string,
  { role, prefixes, labels, hosts }: ConfiguredPermissions,
): UserSpec {
  try {
    return checkedSpec({ name: '', role, limit: { prefixes, labels }, mayUseHosts: hosts });
  } catch (error) {
    throw invalidSetting(`groups: ${group}`, (error as Error).message);
  }
}

function permissionsOf(
  { groups, groupsClaim }: ProviderSettings,
  claims: Readonly<Record<string, unknown>>,
  name: string,
): UserSpec {
  const claimedGroups = claims[groupsClaim];
  if (claimedGroups === undefined) {
    throw unauthenticated(
      `the identity provider did not return the groups claim ${groupsClaim}: ask an administrator to enable it`,
    );
  }
  const own: readonly unknown[] = Array.isArray(claimedGroups) ? claimedGroups : [claimedGroups];
  const found = groups.find(({ group }) => own.includes(group));
  if (found !== undefined) return found.rights;
  throw unauthenticated(
    `the identity provider authenticated you as ${name}, but none of your groups has access to this cluster`,
  );
}

/** Some providers send boolean claims as strings. */
function isTrue(claim: unknown): boolean {
  return claim === true || claim === 'true';
}

function checkIssuer(issuer: string): string {
  const url = URL.parse(issuer);
  if (url === null)
    throw invalidSetting('issuer', 'must be a URL, for example https://login.example');
  if (url.protocol === 'https:' || isLoopback(url)) return issuer;
  throw invalidSetting('issuer', 'must use https, because http responses cannot be authenticated');
}

/**
 * Reports whether a URL is plain HTTP on the loopback interface, which is allowed for a provider or tunnel on the
 * managers' own hosts.
 */
export function isLoopback({ protocol, hostname }: URL): boolean {
  return protocol === 'http:' && ['127.0.0.1', '[::1]', 'localhost'].includes(hostname);
}

function parseObject(data: Uint8Array): Readonly<Record<string, unknown>> {
  try {
    const value: unknown = JSON.parse(decodeText(data, 'sign-in: the config'));
    if (isObject(value)) return value;
  } catch (cause) {
    if (isShoalError(cause)) throw cause;
    throw new ShoalError('invalid-argument', 'sign-in: the config is not valid JSON', { cause });
  }
  throw new ShoalError(
    'invalid-argument',
    'sign-in: the config must be a JSON object with "issuer" and "client-id"',
  );
}

function invalidSetting(key: string, why: string): ShoalError {
  return new ShoalError('invalid-argument', `sign-in: ${key}: ${why}`);
}

function unauthenticated(message: string): ShoalError {
  return new ShoalError('unauthenticated', message);
}
