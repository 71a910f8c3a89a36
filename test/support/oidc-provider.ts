// An OIDC identity provider on loopback. It signs in the configured account without asking for a password.
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import Provider, { type Configuration } from 'oidc-provider';
import type { ClientAuthMethod } from '../../manager/api/access/client-auth.ts';

export const CLIENT = { id: 'shoal', secret: 's3cret' } as const;
export const REDIRECT_URL = 'https://h1.example:8443/sign-in/back';

export type ProviderOptions = Readonly<{
  /** Methods in the discovery document. */
  advertised?: readonly ClientAuthMethod[];
  /** The only method that the client is registered for, as in Authelia and Hydra. */
  registered?: ClientAuthMethod;
  /** Claims of the ID token besides `sub`. UserInfo returns all claims. */
  idTokenClaims?: readonly string[];
}>;

export class LoopbackProvider {
  readonly issuer: string;
  readonly #server: ReturnType<typeof createServer>;
  /** The account that is signed in. */
  account: Readonly<{ name: string; verified: boolean }> = {
    name: 'ann@example.org',
    verified: true,
  };

  /** The client authentication method of each token request. */
  readonly tokenRequests: ClientAuthMethod[] = [];
  /** If set, UserInfo responds with these claims. */
  userInfo: object | undefined;

  static async start(options: ProviderOptions = {}): Promise<LoopbackProvider> {
    let serve: (request: IncomingMessage, response: ServerResponse) => unknown = () => undefined;
    const server = createServer((request, response) => void serve(request, response));
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    const { port } = server.address() as AddressInfo;
    const found = new LoopbackProvider(`http://127.0.0.1:${port}`, server);
    serve = found.#handler(options);
    return found;
  }

  private constructor(issuer: string, server: ReturnType<typeof createServer>) {
    this.issuer = issuer;
    this.#server = server;
  }

  stop(): void {
    this.#server.closeAllConnections();
    this.#server.close();
  }

  /** Follows the provider's redirects like a browser, and returns the callback URL at which they end. */
  async visit(url: string): Promise<string> {
    const cookies = new Map<string, string>();
    for (let next = url; ; ) {
      const cookie = [...cookies].map((pair) => pair.join('=')).join('; ');
      const answer = await fetch(next, { redirect: 'manual', headers: { cookie } });
      for (const line of answer.headers.getSetCookie()) {
        const [, name = '', value = ''] = /^([^=]+)=([^;]*)/.exec(line) ?? [];
        cookies.set(name, value);
      }
      const location = answer.headers.get('location');
      if (location === null) throw new Error(`${answer.status}: ${await answer.text()}`);
      next = new URL(location, next).href;
      if (next.startsWith(REDIRECT_URL)) return next;
    }
  }

  #handler({ advertised, registered, idTokenClaims = [] }: ProviderOptions) {
    const configuration: Configuration = {
      clients: [
        {
          client_id: CLIENT.id,
          client_secret: CLIENT.secret,
          redirect_uris: [REDIRECT_URL],
          token_endpoint_auth_method: registered ?? 'client_secret_basic',
        },
      ],
      ...(advertised && { clientAuthMethods: [...advertised] }),
      conformIdTokenClaims: false,
      cookies: { keys: ['a key of this test'] },
      claims: {
        email: ['email', 'email_verified'],
        profile: ['preferred_username'],
        groups: ['groups'],
      },
      features: { devInteractions: { enabled: false } },
      interactions: { url: (_context, { uid }) => `/person/${uid}` },
      findAccount: (_context, id) => ({
        accountId: id,
        claims: (use) => {
          const all = Object.entries({
            email: this.account.name,
            email_verified: this.account.verified,
            preferred_username: this.account.name.split('@')[0],
            groups: ['platform'],
          });
          const included = all.filter(
            ([name]) => use === 'userinfo' || idTokenClaims.includes(name),
          );
          return { sub: id, ...Object.fromEntries(included) };
        },
      }),
      async loadExistingGrant({ oidc }) {
        const grant = new oidc.provider.Grant({
          clientId: oidc.client?.clientId ?? '',
          accountId: oidc.session?.accountId ?? '',
        });
        grant.addOIDCScope('openid email profile groups');
        await grant.save();
        return grant;
      },
    };
    const provider = new Provider(this.issuer, configuration);
    const pages = provider.callback();
    return (request: IncomingMessage, response: ServerResponse) => {
      const reply = (status: number, body: object) =>
        response
          .writeHead(status, { 'content-type': 'application/json' })
          .end(JSON.stringify(body));
      if (request.url === '/token') {
        const method = request.headers.authorization ? 'client_secret_basic' : 'client_secret_post';
        this.tokenRequests.push(method);
        // oidc-provider itself accepts either method for a client with a secret.
        if (registered && method !== registered) return reply(401, { error: 'invalid_client' });
      }
      if (request.url === '/me' && this.userInfo) return reply(200, this.userInfo);
      return request.url?.startsWith('/person/')
        ? provider.interactionFinished(request, response, { login: { accountId: 'person-1' } })
        : pages(request, response);
    };
  }
}
