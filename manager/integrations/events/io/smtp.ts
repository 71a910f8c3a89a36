import { Socket } from 'node:net';
import { hostname } from 'node:os';
import type { Dial } from '../../../../shared/net/address.ts';
import { isOutsideError } from '../../../../shared/reasons/outside.ts';
import type { Credentials } from '../../outbound/credentials.ts';
import { tlsOptions } from '../../outbound/io/tls.ts';
import { clientName, type MailServer } from '../messages/mail.ts';
import type { Message } from '../messages/message.ts';
import { type Outcome, smtpFailure } from '../messages/outcome.ts';

type Route = Readonly<{ server: MailServer; dial: Dial; credentials: Credentials }>;
type Mail = Readonly<{ from: string; to: readonly string[]; message: Message }>;
type SmtpError = Error &
  Readonly<{
    responseCode?: number | undefined;
    command?: string | undefined;
    recipient?: string | undefined;
  }>;

/**
 * Sends one plain text mail over its own connection. Rejects if the connection fails. Errors can contain the server's
 * text, so the caller must redact them.
 */
export async function sendMail(
  { server, dial, credentials }: Route,
  { from, to, message }: Mail,
  signal: AbortSignal,
): Promise<Outcome> {
  // The library is loaded only if email is used.
  const { default: SmtpConnection } = await import('nodemailer/lib/smtp-connection');
  const { default: MailComposer } = await import('nodemailer/lib/mail-composer');
  const envelope = { from, to: [...to] };
  const content = await new MailComposer({
    ...envelope,
    subject: `[Shoal] ${message.title}`,
    text: message.body,
    headers: { 'Auto-Submitted': 'auto-generated' }, // Suppresses automatic replies (RFC 3834).
  })
    .compile()
    .build();
  signal.throwIfAborted();
  const socket = new Socket();
  const connection = new SmtpConnection({
    socket,
    host: dial.host,
    port: dial.port,
    secure: server.tls === 'implicit',
    requireTLS: server.tls === 'starttls',
    ignoreTLS: server.tls === 'none',
    tls: { ...tlsOptions(dial.serverName, credentials), rejectUnauthorized: true },
    allowInternalNetworkInterfaces: true,
  });
  socket.once('connect', () => {
    connection.name = clientName(hostname(), socket.localAddress ?? '');
  });
  const { promise, resolve, reject } = Promise.withResolvers<readonly SmtpError[]>();
  const onAbort = () => reject(signal.reason);
  signal.addEventListener('abort', onAbort, { once: true });
  const send = () =>
    connection.send(envelope, content, (error, info) =>
      error ? reject(error) : resolve(info?.rejectedErrors ?? []),
    );
  connection.on('error', reject);
  connection.connect((error) => {
    const { username: user, password: pass } = credentials;
    if (error) reject(error);
    else if (user === '') send();
    else connection.login({ user, pass }, (failure) => (failure ? reject(failure) : send()));
  });
  try {
    const rejected = await promise;
    connection.quit();
    return {
      kind: 'sent',
      error: rejected.map(({ recipient, message }) => `${recipient}: ${message}`).join(', '),
      deferred: rejected.flatMap(({ recipient = '', responseCode }) =>
        smtpFailure(responseCode, 'RCPT TO') === 'retry' ? [recipient] : [],
      ),
    };
  } catch (error) {
    if (!(error instanceof Error)) throw error;
    const { responseCode, command = '', message }: SmtpError = error;
    if (responseCode !== undefined)
      return { kind: smtpFailure(responseCode, command), error: message };
    // The library replaces the error's code, from which the caller recognizes an unknown certificate authority.
    const isUntrusted = isOutsideError('untrusted-certificate', message);
    throw isUntrusted ? Object.assign(error, { code: 'UNABLE_TO_GET_ISSUER_CERT' }) : error;
  } finally {
    signal.removeEventListener('abort', onAbort);
    connection.close();
  }
}
