import test from 'ava';
import { isShoalError } from '../../../shared/errors.ts';
import { expand } from '../../../shared/template/expand.ts';
import { Fields } from '../../../shared/template/values.ts';

const data = () =>
  new Fields({
    Service: new Fields({
      Name: 'web',
      Labels: new Map([
        ['tier', 'front'],
        ['with.dot', 'yes'],
      ]),
    }),
    Task: new Fields({ Slot: '3' }),
  });
const FUNCTIONS = { env: (name: unknown) => (name === 'MODE' ? 'dev' : '') };

// The expected output is that of Go's text/template.
const TABLE: readonly [template: string, expected: string][] = [
  ['', ''],
  ['no action } } { {', 'no action } } { {'],
  ['{{.Task.Slot}}/{{ .Service.Name }}', '3/web'],
  ['{{"}}"}}{{`a"b`}}{{"a\\tb\\u00e9"}}', '}}a"ba\tbé'],
  ['a {{- 1 -}} b', 'a1b'],
  ['a \n\t{{- /* note */ -}}\n b', 'ab'],
  ['a{{/* two\nlines */}}b', 'ab'],
  ["{{-3}}{{1.5}}{{0x10}}{{true}}{{'a'}}", '-31.516true97'],
  ['{{if eq .Task.Slot "3"}}yes{{else}}no{{end}}', 'yes'],
  ['{{if eq .Task.Slot "1"}}1{{else if eq .Task.Slot "2" "3"}}2 or 3{{else}}more{{end}}', '2 or 3'],
  ['{{if and .Task.Slot (not (env "NONE"))}}x{{end}}', 'x'],
  ['{{or (env "NONE") (env "MODE") "prod"}}', 'dev'],
  ['{{and "" .Nothing}}', ''],
  ['{{with env "MODE"}}mode={{.}}{{end}}{{with env "NONE"}}x{{else}}none{{end}}', 'mode=devnone'],
  ['{{range $k, $v := .Service.Labels}}{{$k}}={{$v}};{{end}}', 'tier=front;with.dot=yes;'],
  ['{{range .Service.Labels}}{{.}}{{break}}{{end}}', 'front'],
  ['{{range 3}}{{if eq . 1}}{{continue}}{{end}}{{.}}{{$.Task.Slot}} {{end}}', '03 23 '],
  ['{{range 0}}x{{else}}empty{{end}}', 'empty'],
  ['{{index .Service.Labels "with.dot"}}[{{index .Service.Labels "none"}}]', 'yes[]'],
  ['{{$x := "a"}}{{if true}}{{$x = "b"}}{{$x := "c"}}{{$x}}{{end}}{{$x}}', 'cb'],
  ['{{.Service.Name | printf "%s-%s" "a" | len}}', '5'],
  ['{{(index .Service.Labels "tier") | printf "%q"}}', '"front"'],
  [
    '{{printf "%05d|%-4s|%4s|%x|%.2f|%+d|%t|%%" 42 "a" "b" "hi" 1.005 7 true}}',
    '00042|a   |   b|6869|1.00|+7|true|%',
  ],
  ['{{printf "%d %s" "a"}} {{printf "%d" 1 2}}', '%!d(string=a) %!s(MISSING) 1%!(EXTRA int=2)'],
  ['{{print 1 2 "a" 3}}|{{println "a" 1}}', '1 2a3|a 1\n'],
  [
    '{{html "<a href=\'x\'>"}}{{urlquery "a b&c"}}{{js "it\'s"}}',
    "&lt;a href=&#39;x&#39;&gt;a+b%26cit\\'s",
  ],
  ['{{join "," "a" "b"}}{{slice "hello" 1 3}}{{len "é"}}', 'a,bel2'],
  ['{{lt 1 2}} {{ge "b" "a"}} {{ne 1 1}}', 'true true false'],
  ['{{define "x"}}<{{.}}>{{end}}{{template "x" .Task.Slot}}{{template "x" "y"}}', '<3><y>'],
  ['{{block "y" .Task}}{{.Slot}}{{end}}', '3'],
  ['{{.Service.Labels}}', 'map[tier:front with.dot:yes]'],
];
for (const [template, expected] of TABLE) {
  test(`expand() renders ${JSON.stringify(template)}`, (t) => {
    t.is(expand(template, data(), FUNCTIONS), expected);
  });
}

const WRONG: readonly [template: string, message: RegExp][] = [
  ['{{}}', /^template: line 1: missing value for command$/],
  [
    'a\n\n{{.Task.Nothing}}',
    /^template: line 3: can't evaluate field Nothing in type struct: available fields are Slot$/,
  ],
  ['{{.Service.Labels.none}}', /line 1: map has no entry for key "none"/],
  ['\n{{if true}}x', /line 2: {{if}} has no {{end}}/],
  ['{{end}}', /unexpected {{end}}/],
  ['{{if true}}{{else}}{{else}}{{end}}', /unexpected {{else}}/],
  ['{{.Task.Slot', /unclosed action/],
  ['{{nothing 1}}', /function "nothing" not defined/],
  ['{{constructor}}', /function "constructor" not defined/],
  ['{{$x}}', /undefined variable "\$x"/],
  ['{{.Task.Slot "x"}}', /can't give argument to non-function/],
  ['{{eq 1 "1"}}', /incompatible types for comparison: int and string/],
  ['{{template "x"}}', /template "x" not defined/],
  ['{{(1}}', /unclosed left parenthesis/],
  ['{{/* a }}', /unexpected|unclosed/],
  // Templates that would exhaust the daemon's CPU or memory.
  ['{{define "x"}}{{template "x"}}{{end}}{{template "x"}}', /templates are nested too deeply/],
  ['{{range 1000000}}{{end}}', /exceeds the limit of 200000 steps/],
  [
    '{{$x := "0123456789"}}{{range 40}}{{$x = print $x $x}}{{end}}',
    /output exceeds 4194304 characters/,
  ],
  [`{{printf "${'%999999d'.repeat(50)}" 1 1 1}}`, /total field width exceeds/],
  ['{{if 1}}'.repeat(100_000), /more than 100 nested blocks/],
  [`{{${'('.repeat(100_000)}}}`, /more than 100 nested parentheses/],
];
for (const [template, message] of WRONG) {
  test(`expand() rejects ${JSON.stringify(template.slice(0, 60))} (${template.length})`, (t) => {
    const error = t.throws(() => expand(template, data(), FUNCTIONS), { message });
    t.true(isShoalError(error, 'invalid-argument'));
  });
}

test('expand() bounds the work of functions on long values', (t) => {
  const template = '{{$long := printf "%999999s" ""}}{{range 20000}}{{$n := len $long}}{{end}}';
  t.throws(() => expand(template, data()), { message: /takes too long/ });
  const joined = `{{$long := printf "%999999s" ""}}{{join $long${' ""'.repeat(2_000)}}}`;
  t.throws(() => expand(joined, data()), { message: /exceeds 4194304 characters/ });
});

test('templates that share their data share one work budget', (t) => {
  const shared = data();
  const run = (using: Fields) => expand('{{range 150000}}{{end}}', using);
  t.throws(() => Array.from({ length: 10 }, () => run(shared)), { message: /takes too long/ });
  t.is(run(data()), '');
});

test('expand() does not stall on long runs of whitespace or template delimiters', (t) => {
  const blanks = ' '.repeat(300_000);
  t.is(
    expand(`${blanks}x{{- 1}}${blanks}x${blanks}{{1 -}}`, data()),
    `${blanks}x1${blanks}x${blanks}1`,
  );
  t.throws(() => expand('{{"'.repeat(200_000), data()));
});
