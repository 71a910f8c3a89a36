import test from 'ava';
import { BuildError } from '../../../../agent/builder/errors.ts';
import { planOf } from '../../../support/build-request.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';

// Checks that no input makes the planner hang or throw anything other than BuildError. The inputs are Dockerfiles of
// seeded random tokens that are meaningful to the planner.

const WORDS =
  `FROM a AS b scratch ENV ARG LABEL RUN COPY ADD CMD ENTRYPOINT HEALTHCHECK NONE EXPOSE VOLUME USER
WORKDIR SHELL STOPSIGNAL ONBUILD MAINTAINER BLAH A=1 $A \${A} \${A:-$A} \${A/ \${A# 80 1-9 /w .. . 0 " ' \` \\ $ = , * ? # //
--from=b --from=0 --mount= type=cache type=secret ,target=/x ,id=a --chmod=755 --platform=arm --interval=1s ["a"] [ ] { }
<<EOF <<-"E" << http://h/a git@h:x é 🐟`.split(/\s/);
const BREAKS = [
  '\n',
  '\nRUN ',
  '\nCOPY ',
  '\n# ',
  '\\\n',
  '\nEOF\n',
  '\nE\n',
  '\t',
  '\r',
  '\v',
  '\0',
];

for (let seed = 1; seed <= 20; seed++) {
  test(`planBuild() returns a plan or throws a BuildError, seed ${seed}`, (t) => {
    const random = new SeededRandom(seed);
    for (let round = 0; round < 50; round++) {
      let text = 'FROM a AS b\n';
      for (let left = random.next() * 40; left > 0; left--) {
        const words = random.next() < 0.2 ? BREAKS : WORDS;
        text += words[Math.floor(random.next() * words.length)] ?? '';
        if (random.next() < 0.7) text += ' ';
      }
      try {
        t.true(planOf(text).result.history.length >= 0);
      } catch (error) {
        t.true(error instanceof BuildError, `${JSON.stringify(text)}: ${error}`);
      }
    }
  });
}
