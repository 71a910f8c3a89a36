import test from 'ava';
import { BuildError } from '../../../../agent/builder/errors.ts';
import { planOf } from '../../../support/build-request.ts';

const warnings = (text: string, given?: Parameters<typeof planOf>[1]) =>
  planOf(text, given).warnings.map(({ message }) => message);

// Each case has a Dockerfile and the single warning that it produces.
const TABLE: readonly [text: string, warning: string][] = [
  ['FROM a as b', "FromAsCasing: 'as' and 'FROM' keywords' casing do not match (line 1)"],
  ['FROM a AS B', "StageNameCasing: Stage name 'B' should be lowercase (line 1)"],
  [
    'FROM a AS b\nFROM a AS b',
    'DuplicateStageName: Duplicate stage name "b", stage names should be unique (line 2)',
  ],
  [
    'FROM a AS scratch',
    'ReservedStageName: Stage name should not use the same name as reserved stage "scratch" (line 1)',
  ],
  [
    'FROM a\nrun x\nRUN y',
    "ConsistentInstructionCasing: Command 'run' should match the case of the command majority (uppercase) (line 2)",
  ],
  ['FROM a\nRUN x \\\n\n y', 'NoEmptyContinuation: Empty continuation line (line 4)'],
  [
    'FROM a\nMAINTAINER me',
    'MaintainerDeprecated: Maintainer instruction is deprecated in favor of using label (line 2)',
  ],
  [
    'FROM a\nCMD x',
    'JSONArgsRecommended: JSON arguments recommended for CMD to prevent unintended behavior related to OS signals (line 2)',
  ],
  [
    'FROM a\nCMD ["x"]\nCMD ["y"]',
    'MultipleInstructionsDisallowed: Multiple CMD instructions should not be used in the same stage because only the last one will be used (line 2)',
  ],
  [
    'FROM a\nENV A b',
    'LegacyKeyValueFormat: "ENV key=value" should be used instead of legacy "ENV key value" format (line 2)',
  ],
  [
    'FROM a\nARG API_TOKEN PUBLIC_KEY',
    'SecretsUsedInArgOrEnv: Do not use ARG or ENV instructions for sensitive data (ARG "API_TOKEN") (line 2)',
  ],
  [
    'FROM a\nWORKDIR w\nWORKDIR v',
    'WorkdirRelativePath: Relative workdir "w" can have unexpected results if the base image changes (line 2)',
  ],
  [
    'FROM a\nARG NAME\nUSER $NAME$NAMEE',
    "UndefinedVar: Usage of undefined variable '$NAMEE' (line 3)",
  ],
  [
    'FROM a\nENV NAME=x\nUSER $NAMEE',
    "UndefinedVar: Usage of undefined variable '$NAMEE' (did you mean $NAME?) (line 3)",
  ],
  [
    'FROM a\nEXPOSE 80/TCP',
    "ExposeProtoCasing: Defined protocol '80/TCP' in EXPOSE instruction should be lowercase (line 2)",
  ],
  [
    'FROM a\nEXPOSE 80:80',
    "ExposeInvalidFormat: EXPOSE instruction should not define an IP address or host-port mapping, found '80:80' (line 2)",
  ],
  [
    'FROM --platform=$TARGETPLATFORM a',
    'RedundantTargetPlatform: Setting platform to predefined $TARGETPLATFORM in FROM is redundant as this is the default behavior (line 1)',
  ],
  [
    'FROM --platform=linux/amd64 a',
    'FromPlatformFlagConstDisallowed: FROM --platform flag should not use constant value "linux/amd64" (line 1)',
  ],
  [
    'ARG TAG=1\nFROM a:$TAG$TAGG',
    "UndefinedArgInFrom: FROM argument 'TAGG' is not declared (did you mean TAG?) (line 2)",
  ],
];

for (const [text, warning] of TABLE) {
  test(`planBuild() warns of ${JSON.stringify(text)}`, (t) => {
    t.deepEqual(warnings(text), [warning]);
  });
}

test('planBuild() warns about unused build arguments', (t) => {
  const args = {
    USED: '1',
    TYPO: '2',
    http_proxy: 'x',
    BUILDKIT_INLINE_CACHE: '1',
    TARGETARCH: 'x',
  };
  t.deepEqual(warnings('FROM a\nARG USED', { args }), [
    'One or more build-args [TYPO] were not consumed',
  ]);
});

test('planBuild() warns about a missing FROM argument, an ignored file and a platform mismatch', (t) => {
  t.deepEqual(warnings('ARG B\nFROM $B', { args: { B: 'a' } }), [
    'InvalidDefaultArgInFrom: Default value for ARG $B results in empty or invalid base image name (line 2)',
  ]);
  t.deepEqual(warnings('FROM a\nCOPY log/x y ./', { ignore: 'log\n' }), [
    'CopyIgnoredFile: Attempting to Copy file "log/x" that is excluded by .dockerignore (line 2)',
  ]);
  t.deepEqual(warnings('FROM a\nCOPY log/x y ./', { ignore: 'log\n!log/x\n' }), []);
  const other = planOf('FROM a', {}, { a: { platform: 'linux/arm64' } });
  t.like(other.warnings[0], {
    message:
      'InvalidBaseImagePlatform: Base image a was pulled with platform "linux/arm64", expected "linux/amd64" for current build (line 1)',
    line: 1,
  });
});

test('a Dockerfile can configure which warnings are reported', (t) => {
  const text = 'FROM a as b\nCMD x\n# check=skip=JSONArgsRecommended\nENTRYPOINT y';
  const rules = (start: string) => warnings(start + text).map((each) => each.split(':')[0]);
  t.deepEqual(rules(''), ['FromAsCasing', 'JSONArgsRecommended']);
  t.deepEqual(rules('# check=skip=FromAsCasing, JSONArgsRecommended\n'), []);
  t.deepEqual(rules('# check=skip=all;error=true\n'), []);
  t.throws(() => rules('# check=error=true\n'), {
    instanceOf: BuildError,
    message: 'lint violation found for rules: FromAsCasing, JSONArgsRecommended',
  });
  t.throws(() => rules('# check=skipp=all\n'), { message: /invalid check option "skipp=all"/ });
});
