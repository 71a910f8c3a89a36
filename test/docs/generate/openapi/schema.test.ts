import test from 'ava';
import {
  array,
  fromCodec,
  integer,
  nullable,
  object,
  oneOf,
  time,
} from '../../../../docs/generate/openapi/schema.ts';
import {
  base64,
  exact,
  flag,
  list,
  maybe,
  sparse,
  struct,
  text,
  textMap,
  whole,
} from '../../../../shared/json/codec.ts';
import { violations } from './violations.ts';

const inner = struct({ name: ['Name', sparse(text)], on: ['On', flag] } as const);
const outer = exact({
  name: ['Name', text],
  port: ['Port', maybe(whole(1, 9))],
  items: ['Items', list(inner)],
  labels: ['Labels', textMap],
} as const);
const NOTES = { Name: 'a', Port: 'b', Items: 'c', 'Items.Name': 'd', On: 'e', Labels: 'f' };

test('fromCodec() derives names and types, and uses the most specific note', (t) => {
  t.deepEqual(fromCodec(outer, NOTES), {
    type: 'object',
    additionalProperties: false,
    properties: {
      Name: { description: 'a', type: 'string' },
      Port: { description: 'b', type: 'integer', format: 'int64', minimum: 1, maximum: 9 },
      Items: {
        description: 'c',
        type: 'array',
        items: {
          type: 'object',
          properties: {
            Name: { description: 'd', type: 'string' },
            On: { description: 'e', type: 'boolean' },
          },
        },
      },
      Labels: { description: 'f', type: 'object', additionalProperties: { type: 'string' } },
    },
  });
});

test('fromCodec() rejects notes that do not match the codec', (t) => {
  const { On: _, ...fewer } = NOTES;
  t.throws(() => fromCodec(outer, fewer), { message: /Items\.On has no description/ });
  t.throws(() => fromCodec(outer, { ...NOTES, Gone: 'g' }), { message: /is named Gone/ });
  const shapeless = { ...base64, shape: undefined };
  t.throws(() => fromCodec(struct({ data: ['Data', shapeless] } as const), { Data: 'h' }), {
    message: /Data has no shape/,
  });
});

test('violations() reports each kind of difference from a schema', (t) => {
  const schema = object({ A: array(integer()), 'B?': nullable(time()), 'C?': oneOf(['x']) });
  const cases: [unknown, string | undefined][] = [
    [{ A: [1], B: null, C: 'x' }, undefined],
    [{}, '$.A: missing'],
    [{ A: [], D: 1 }, '$.D: not described'],
    [{ A: [1.5] }, '$.A[0]: unexpected value 1.5'],
    [{ A: null }, '$.A: unexpected value null'],
    [{ A: [], B: 'today' }, '$.B: unexpected value "today"'],
    [{ A: [], C: 'y' }, '$.C: unexpected value "y"'],
  ];
  for (const [value, expected] of cases) t.is(violations(schema, value)[0], expected);
});
