import test from 'ava';
import { expand, expandWords } from '../../../../agent/builder/language/expand.ts';
import { isShoalError, messageOf } from '../../../../shared/errors.ts';

const VALUES: Readonly<Record<string, string>> = {
  HOME: '/root',
  EMPTY: '',
  LIST: ' one  two ',
  FILE: '/src/lib/app.tar.gz',
  TEXT: 'a-b-a-c',
  STAR: '**x',
};
const lookup = (name: string) => VALUES[name];
const OPTIONS = { escapeChar: '\\' };

// biome-ignore-start lint/suspicious/noTemplateCurlyInString: this is the language under test
const TABLE: readonly [text: string, expected: string][] = [
  ['plain text', 'plain text'],
  ['$HOME/x ${HOME}x $HOMEx', '/root/x /rootx '],
  ['a$', 'a$'],
  ['$. ${NONE} $1 $$ $?', '$.    '],
  ['\'$HOME\' "$HOME" "\'$HOME\'"', "$HOME /root '/root'"],
  ['\\$HOME "\\$HOME" \\\\$HOME', '$HOME $HOME \\/root'],
  ['a\\tb "a\\tb" \'a\\tb\'', 'atb a\\tb a\\tb'],
  ['end\\', 'end'],
  ['${HOME:-no} ${EMPTY:-no} ${EMPTY-no}. ${NONE-no}', '/root no . no'],
  ['${HOME:+yes} ${EMPTY:+yes}. ${EMPTY+yes} ${NONE+yes}.', 'yes . yes .'],
  ['${NONE:-${EMPTY:-$HOME}/x}', '/root/x'],
  ['${NONE:-a "b }" c}', 'a b } c'],
  ['${HOME:?never}', '/root'],
  ['${FILE#*/} ${FILE##*/}', 'src/lib/app.tar.gz app.tar.gz'],
  ['${FILE%.*} ${FILE%%.*} ${FILE%/*}', '/src/lib/app.tar /src/lib/app /src/lib'],
  [
    '${FILE#nothing} ${FILE%} ${FILE#/???/}',
    '/src/lib/app.tar.gz /src/lib/app.tar.gz lib/app.tar.gz',
  ],
  ['${STAR#\\*} ${STAR##*\\*} ${STAR#?}', '*x x *x'],
  ['${TEXT/a/X} ${TEXT//a/X} ${TEXT//-/} ${TEXT/a*a/X}', 'X-b-a-c X-b-X-c abac X-c'],
  ['${FILE//\\//_} ${FILE/lib/$HOME}', '_src_lib_app.tar.gz /src//root/app.tar.gz'],
];

for (const [text, expected] of TABLE) {
  test(`expand() expands ${text} like a shell`, (t) => {
    t.is(expand(text, lookup, OPTIONS), expected);
  });
}

const REFUSED: readonly [text: string, problem: RegExp][] = [
  ['"open', /looking for matching double-quote/],
  ["it's", /looking for matching single-quote/],
  ['${HOME', /missing '}'/],
  ['${', /missing '}'/],
  ['${}', /bad substitution/],
  ['${HOME:=x}', /unsupported modifier \(:=\) in substitution/],
  ['${HOME^}', /unsupported modifier \(\^\) in substitution/],
  ['${HOME/x}', /missing '\/'/],
  ['${NONE:?say it}', /NONE: say it/],
  ['${NONE?}', /NONE: is not allowed to be unset/],
  ['${EMPTY:?}', /EMPTY: is not allowed to be empty/],
  ['${A:-'.repeat(100), /nested too deeply/],
];

for (const [text, problem] of REFUSED) {
  test(`expand() rejects ${text.slice(0, 40)}`, (t) => {
    const error = t.throws(() => expand(text, lookup, OPTIONS));
    t.true(isShoalError(error, 'invalid-argument'));
    t.regex(messageOf(error), problem);
  });
}

test('expandWords() splits at unquoted whitespace, including whitespace in variables', (t) => {
  t.deepEqual(expandWords('a$LIST"$LIST" c\\ d', lookup, OPTIONS), [
    'a',
    'one',
    'two',
    ' one  two ',
    'c d',
  ]);
});

test('expand() can keep quotes and unset variables for display', (t) => {
  const options = { ...OPTIONS, keepsQuotes: true, keepsUnset: true };
  t.is(
    expand('"$HOME" \'$HOME\' $NONE ${NONE:-x}', lookup, options),
    '"/root" \'$HOME\' $NONE ${NONE:-x}',
  );
});

test('expand() supports a custom escape character', (t) => {
  t.is(expand('C:\\dir `$HOME', lookup, { escapeChar: '`' }), 'C:\\dir $HOME');
});
// biome-ignore-end lint/suspicious/noTemplateCurlyInString: as above

test('expand() limits variables that grow exponentially', (t) => {
  const long = 'x'.repeat(600_000);
  t.throws(() => expand('$A$A', () => long, OPTIONS), { message: /variables exceed 1 MB/ });
});

test('expand() rejects a pattern that would take too long to match', (t) => {
  const text = `\${A#*${'x'.repeat(30_000)}y}`;
  t.throws(() => expand(text, () => 'x'.repeat(600_000), OPTIONS), {
    message: /pattern substitution is too expensive/,
  });
});
