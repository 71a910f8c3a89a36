import test from 'ava';
import { asText, commitLines } from '../../../cli/git/text.ts';

const FAILED = {
  Hash: 'a'.repeat(40),
  Subject: '',
  State: 'failed',
  Since: '',
  Questions: [],
  Plan: [],
  Log: [],
} as const;

for (const [Message, command] of [
  ['compose.yaml:6: variable KEY is not set: required', 'shoal env set --stack shop NAME'],
  ['compose.yaml:7: /shoal-git/shop/api.env does not exist', 'shoal env import --stack shop FILE'],
  ['cannot read /shoal-git/shop/tls.key: no such file', 'shoal env import --stack shop FILE'],
  ['the commit has no directory app', 'shoal git follow --stack shop --path PATH'],
  ['add --allow-downtime', 'shoal git approve --stack shop aaaaaaa'],
] as const) {
  test(`commitLines() suggests "${command}" after "${Message}"`, (t) => {
    t.true(commitLines('shop', { ...FAILED, Message })[1]?.includes(`"${command}"`));
  });
}

test('commitLines() adds no advice to a failed build', (t) => {
  t.is(commitLines('shop', { ...FAILED, Message: 'exit code 1' }).length, 2);
});

test('asText() keeps tabs and the end of a progress line, and replaces other control characters', (t) => {
  t.is(asText(['\tat main', '10%\r100%\r', '', '\u001b[2J']), '\tat main\n100%\n\n?[2J\n');
});
