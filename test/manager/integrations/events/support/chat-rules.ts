// Strict checks of the requests to Slack and Discord, according to their documentation. Each function returns the text
// that a reader sees. It throws if the service would reject the request, or could interpret any of its text.

import assert from 'node:assert/strict';

type SlackJson = { text: string; blocks: { elements: { elements: { text: string }[] }[] }[] };

export function slackText(body: string): string {
  const json: SlackJson = JSON.parse(body);
  const [title = '', text = ''] =
    json.blocks[0]?.elements[0]?.elements.map((each) => each.text) ?? [];
  const elements = [
    { type: 'text', text: title, style: { bold: true } },
    { type: 'text', text },
  ];
  assert.deepEqual(json, {
    text: title,
    blocks: [{ type: 'rich_text', elements: [{ type: 'rich_text_section', elements }] }],
    mrkdwn: false,
    parse: 'none',
    unfurl_links: false,
    unfurl_media: false,
  });
  assert.doesNotMatch(json.text, /[<>&@#]|:\S+:|\/\//, 'Slack parses these even without mrkdwn');
  assert.ok(title !== '' && text !== '' && title.length + text.length <= 3_000);
  assert.ok(text.isWellFormed());
  return title + text;
}

export function discordText(body: string): string {
  const { content, ...options }: { content: string } = JSON.parse(body);
  assert.deepEqual(options, { allowed_mentions: { parse: [] }, flags: 4 });
  assert.ok(content.length <= 2_000 && content.isWellFormed());
  const [, title, text] = /^\p{Emoji}\ufe0f? `([^`\n]+)`\n```\n([^`]+)\n```$/u.exec(content) ?? [];
  assert.ok(text !== undefined, 'all text must be inside code');
  return `${title}\n${text}`;
}
