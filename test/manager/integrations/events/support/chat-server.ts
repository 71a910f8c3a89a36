import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import type { Certificate } from '../../../../support/certificates.ts';
import { discordText, slackText } from './chat-rules.ts';

export const TOKEN = 'tOkEn0fTheWebhook';
export const SLACK_PATH = `/services/T01/B01/${TOKEN}`;
export const DISCORD_PATH = `/api/webhooks/123/${TOKEN}`;

type Reply = readonly [status: number, body: string, headers?: Record<string, string>];

/** Starts a mock of Slack's and Discord's webhooks. It returns the `faults` first. */
export async function chatServer(certificate: Certificate, address = '127.0.0.1') {
  const messages: string[] = [];
  const faults: Reply[] = [];
  const replyTo = (url: URL, body: string): Reply => {
    if (url.pathname === SLACK_PATH) {
      messages.push(slackText(body));
      return [200, 'ok'];
    }
    if (url.pathname === DISCORD_PATH) {
      messages.push(discordText(body));
      return url.searchParams.get('wait') === 'true' ? [200, '{"id": "1"}'] : [204, ''];
    }
    return url.pathname.startsWith('/api/')
      ? [404, '{"message": "Unknown Webhook", "code": 10015}']
      : [404, 'no_service'];
  };
  const server = createServer(certificate, async (request, response) => {
    const body = await text(request);
    const isJson =
      request.method === 'POST' && request.headers['content-type'] === 'application/json';
    const url = new URL(request.url ?? '', 'https://localhost');
    const [status, reply, headers] =
      faults.shift() ?? (isJson ? replyTo(url, body) : [400, 'invalid_payload']);
    response.writeHead(status, headers).end(reply);
  });
  await new Promise<void>((resolve) => server.listen(0, address, resolve));
  return {
    port: (server.address() as AddressInfo).port,
    messages,
    faults,
    close: () => server.close(),
  };
}
