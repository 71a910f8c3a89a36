// The request formats and size limits of Slack, Discord, ntfy and heartbeat monitors.

import { ShoalError } from '../../../../shared/errors.ts';
import type { AlertSinkType } from '../../../../shared/model/cluster/alert-sink.ts';
import type { Message } from './message.ts';

export type HttpService = Exclude<AlertSinkType, 'email'>;
/** A POST request with a JSON body, or a GET request if `json` is absent. */
export type JsonRequest = Readonly<{ path: string; json?: unknown }>;

/**
 * Maximum size of a message's body in UTF-8, which leaves space for the title. Slack allows 3,000 characters in a block's
 * text, and Discord 2,000 in a message. ntfy allows 4,096 bytes in a message and twice that in the escaped request.
 */
export const MAX_BODY_BYTES: Readonly<Record<Exclude<AlertSinkType, 'heartbeat'>, number>> = {
  slack: 2_800,
  discord: 1_800,
  ntfy: 3_000,
  email: 50_000,
};

const SYMBOLS = { alert: '🔴', resolved: '✅', info: 'ℹ️' } as const;
const NTFY_TAGS = { alert: 'red_circle', resolved: 'white_check_mark', info: 'information_source' };
const NTFY_PRIORITIES = { alert: 4, resolved: 3, info: 3 } as const;
const NTFY_TOPIC = /^(.*\/)([\w-]{1,64})\/?$/;
const DISCORD_SUPPRESS_EMBEDS = 1 << 2;

/** Parses the URL of a sink. Throws ShoalError `invalid-argument` with a message that contains no part of the URL. */
export function parseServiceUrl(service: HttpService, text: string): URL {
  const invalid = (why: string) => new ShoalError('invalid-argument', `invalid URL: ${why}`);
  const url = /\s/.test(text.trim()) ? null : URL.parse(text.trim());
  if (service === 'ntfy') {
    if (url === null || !/^https?:$/.test(url.protocol) || !NTFY_TOPIC.test(url.pathname))
      throw invalid('use the URL of a topic, such as https://ntfy.example.com/alerts');
  } else if (service === 'heartbeat') {
    if (url === null || !/^https?:$/.test(url.protocol))
      throw invalid("use the monitor's whole URL, which starts with https:// or http://");
  } else if (url?.protocol !== 'https:') {
    throw invalid('use the whole URL of the webhook, which starts with https://');
  }
  if (url.username !== '' || url.password !== '')
    throw invalid('it must not contain a user name or password');
  return url;
}

/** Returns the parts of a URL that must not appear in an error, in case the server repeats them. */
export function secretPartsOf(url: URL): string[] {
  const query = url.search.slice(1).split(/[&=]/);
  return [url.href, ...url.pathname.split('/'), ...query, ...url.searchParams.values()];
}

/** Returns the request that publishes a message. */
export function requestOf(service: HttpService, url: URL, message: Message): JsonRequest {
  // Healthchecks accepts GET and POST, but older versions of Uptime Kuma accept only GET.
  if (service === 'heartbeat') return { path: url.pathname + url.search };
  if (service === 'slack') return { path: url.pathname + url.search, json: slackJson(message) };
  if (service === 'discord') {
    const query = new URLSearchParams(url.search);
    // Without `wait`, Discord reports success even if it does not save the message.
    query.set('wait', 'true');
    return { path: `${url.pathname}?${query}`, json: discordJson(message) };
  }
  // ntfy accepts JSON only at its root. With the topic's URL, the title would have to be a header.
  const [, root = '/', topic = ''] = NTFY_TOPIC.exec(url.pathname) ?? [];
  const { title, body, status } = message;
  return {
    path: root + url.search,
    json: {
      topic,
      title,
      message: body,
      priority: NTFY_PRIORITIES[status],
      tags: [NTFY_TAGS[status]],
    },
  };
}

/** In rich text, mentions, links and styles are separate elements, so Slack displays a text element literally. */
function slackJson({ status, title, body }: Message): unknown {
  const heading = `${SYMBOLS[status]} ${title}`;
  const elements = [
    { type: 'text', text: heading, style: { bold: true } },
    { type: 'text', text: `\n${body}` },
  ];
  return {
    text: heading, // Notifications show this text instead of the blocks.
    blocks: [{ type: 'rich_text', elements: [{ type: 'rich_text_section', elements }] }],
    mrkdwn: false,
    parse: 'none',
    unfurl_links: false,
    unfurl_media: false,
  };
}

/** Discord has no plain text mode, so the text is in a code block, which only a backtick could end. */
function discordJson({ status, title, body }: Message): unknown {
  const fence = '```';
  return {
    content: `${SYMBOLS[status]} \`${title}\`\n${fence}\n${body.replaceAll('`', "'")}\n${fence}`,
    allowed_mentions: { parse: [] },
    flags: DISCORD_SUPPRESS_EMBEDS,
  };
}
