import type { Clock } from '../../../../shared/clock.ts';
import { messageOf } from '../../../../shared/errors.ts';
import { readLimited, sendRequest } from '../../../../shared/io/http-request.ts';
import { type Address, addressOf, type Dial } from '../../../../shared/net/address.ts';
import { redact } from '../../../../shared/text/redact.ts';
import type { ReadView } from '../../../store/types.ts';
import { type Credentials, secretsToRedact } from '../../outbound/credentials.ts';
import { Dialer, dialerDeps } from '../../outbound/io/dialer.ts';
import { authorizationHeader, httpRoute } from '../../outbound/io/http.ts';
import { parseMailServer } from '../messages/mail.ts';
import type { Message } from '../messages/message.ts';
import { httpOutcome, type Outcome } from '../messages/outcome.ts';
import {
  type HttpService,
  parseServiceUrl,
  requestOf,
  secretPartsOf,
} from '../messages/services.ts';
import type { SendMessage } from '../sink.ts';
import { sendMail } from './smtp.ts';

const MAX_RESPONSE_BYTES = 64 << 10;
const CA_ADVICE = 'pass the root certificate to "shoal alert sink add --ca-root"';

/** Returns the function that sends messages to alert sinks. It reads the secrets for each message. */
export function messageSender(
  store: Pick<ReadView, 'get' | 'all' | 'byName' | 'cluster'>,
  clock: Clock,
): SendMessage {
  const dialer = new Dialer(dialerDeps(store, clock));
  return async ({ target, auth }, message, signal) => {
    const credentials = dialer.credentials(auth);
    const attempt = async (
      address: Address,
      urlParts: readonly string[],
      send: (dial: Dial) => Promise<Outcome>,
    ): Promise<Outcome> => {
      const secrets = [...urlParts, ...secretsToRedact(credentials), ...encodedLogins(credentials)];
      const describe = (error: unknown) => {
        const code = error instanceof Error && 'code' in error ? error.code : '';
        const safe = Object.assign(new Error(redact(messageOf(error), secrets)), { code });
        return dialer.errorFor(safe, address, credentials, CA_ADVICE).message;
      };
      try {
        const outcome = await send(await dialer.resolve(address));
        return { ...outcome, error: outcome.error && describe(outcome.error) };
      } catch (error) {
        return { kind: 'retry', error: describe(error) };
      }
    };
    if (target.kind === 'email') {
      const server = parseMailServer(target.url);
      const mail = { from: target.from, to: target.to, message };
      return attempt(server, [], (dial) => sendMail({ server, dial, credentials }, mail, signal));
    }
    // The URL is read like a password.
    const { password } = dialer.credentials({ ...auth, passwordSecret: target.urlSecret });
    const url = parseServiceUrl(target.kind, password);
    return attempt(addressOf(url), secretPartsOf(url), (dial) =>
      request({ service: target.kind, url, dial, credentials, clock }, message, signal),
    );
  };
}

type Endpoint = Readonly<{
  service: HttpService;
  url: URL;
  dial: Dial;
  credentials: Credentials;
  clock: Clock;
}>;

async function request(
  { service, url, dial, credentials, clock }: Endpoint,
  message: Message,
  signal: AbortSignal,
): Promise<Outcome> {
  const { path, json } = requestOf(service, url, message);
  const body = json === undefined ? undefined : Buffer.from(JSON.stringify(json));
  const response = await sendRequest({
    ...httpRoute(url.protocol === 'https:', dial, credentials),
    method: body ? 'POST' : 'GET',
    path,
    headers: {
      host: url.host,
      ...(body && { 'content-type': 'application/json', 'content-length': body.length }),
      'user-agent': 'shoal',
      ...authorizationHeader(credentials),
    },
    ...(body && { body }),
    signal,
  });
  const text = (await readLimited(response.body, MAX_RESPONSE_BYTES)).toString();
  return httpOutcome(service, { ...response, text }, clock.now());
}

/** Returns the forms in which SMTP and HTTP transmit a password, because a server can repeat them in an error. */
function encodedLogins({ username, password }: Credentials): string[] {
  if (password === '') return [];
  return [password, `\0${username}\0${password}`, `${username}:${password}`].map((text) =>
    Buffer.from(text).toString('base64').replace(/=+$/, ''),
  );
}
