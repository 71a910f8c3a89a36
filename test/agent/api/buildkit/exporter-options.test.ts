import test from 'ava';
import { parseOutputs } from '../../../../agent/api/buildkit/exporter-options.ts';
import { HttpError } from '../../../../agent/api/http/http.ts';
import { isShoalError } from '../../../../shared/errors.ts';
import fc from '../../../support/properties.ts';

const parse = (attrs: Record<string, string>, type = 'moby') => parseOutputs([{ type, attrs }])[0];

test('parseOutputs() reads the attributes that buildx sends for --push', (t) => {
  const attrs = { name: 'a:1,b,a:1', push: 'true', unpack: 'false', 'prefer-image-digest': 'true' };
  t.like(parse(attrs), { names: ['a:1', 'b'], push: true, isInsecure: false });
  t.deepEqual(parse(attrs)?.ignored, []);
  t.like(parse({ name: 'a', push: '', 'push-by-digest': '1' }), { push: true, pushByDigest: true });
});

test('parseOutputs() reads the level and platform of annotations', (t) => {
  t.deepEqual(
    parse({ 'annotation[linux/arm64].a.b': '1', 'annotation-index.c': '2' })?.annotations,
    [
      { level: 'index', platform: '', key: 'c', value: '2' },
      { level: 'manifest', platform: 'linux/arm64', key: 'a.b', value: '1' },
    ],
  );
});

test('parseOutputs() lists the attributes that have no effect', (t) => {
  const attrs = { compression: 'zstd', 'oci-mediatypes': 'true', future: 'x' };
  t.deepEqual(parse(attrs)?.ignored, ['compression=zstd', 'future=x']);
  t.deepEqual(parse({ push: 'true' }, 'oci')?.ignored, ['push=true']);
});

test('parseOutputs() rejects invalid and unsupported attributes', (t) => {
  t.throws(() => parse({ push: 'true' }), { message: /tag is needed/ });
  t.throws(() => parse({ name: 'a', push: 'yes' }), { message: /use true or false/ });
  t.throws(() => parse({ name: 'A' }), { message: /must be lowercase/ });
  t.throws(() => parse({ 'annotation-layer.a': '' }), { message: /annotation type layer/ });
  t.throws(() => parse({ tar: 'false' }, 'oci'), { message: /tar=false/ });
  t.throws(() => parse({}, 'disk'), { message: /type=disk/ });
});

test('parseOutputs() throws only typed errors for arbitrary attributes', (t) => {
  const names = fc.oneof(fc.constantFrom('name', 'push', 'tar', 'annotation.a'), fc.string());
  const isTyped = (attrs: Record<string, string>) => {
    try {
      return parse(attrs) !== undefined;
    } catch (error) {
      return isShoalError(error) || error instanceof HttpError;
    }
  };
  t.notThrows(() =>
    fc.assert(fc.property(fc.dictionary(names, fc.string()), isTyped), { seed: 1 }),
  );
});
