import test from 'ava';
import {
  proxiesOfEnvironment,
  proxyFor,
  withoutCredentials,
} from '../../../../shared/model/network/http-proxy.ts';

const PROXIES = { http: 'http://plain:3128', https: 'proxy:8080' };

// The expected results are those of golang.org/x/net/http/httpproxy, which dockerd uses.
const CASES: readonly [url: string, except: string, direct: boolean][] = [
  ['https://registry.example', '', false],
  ['https://registry.example', '*', true],
  ['https://registry.example', 'other.example, registry.example', true],
  ['https://a.registry.example', 'registry.example', true],
  ['https://myregistry.example', 'registry.example', false],
  ['https://registry.example', '.registry.example', false],
  ['https://a.registry.example', '.registry.example', true],
  ['https://a.registry.example', '*.registry.example', true],
  ['https://registry.example', 'REGISTRY.example', true],
  ['https://registry.example:5000', 'registry.example:5000', true],
  ['https://registry.example', 'registry.example:5000', false],
  ['https://registry.example', 'registry.example:443', true],
  ['https://10.1.2.3:5000', '10.0.0.0/8', true],
  ['https://11.1.2.3', '10.0.0.0/8', false],
  ['https://10.1.2.3', '10.1.2.3', true],
  ['https://10.1.2.3:5000', '10.1.2.3:5000', true],
  ['https://10.1.2.3', '10.1.2.3:5000', false],
  ['https://[fd00::1]:5000', 'fd00::/8', true],
  ['https://[fd00::1]', 'fd00:0::1', true],
  ['https://[fd00::1]:5000', '[fd00::1]:5000', true],
  ['https://[fd00::1]:5001', '[fd00::1]:5000', false],
  ['https://registry.example', ':443, ,', false],
  ['http://localhost:5000', '', true],
  ['http://127.0.0.1:5000', '', true],
  ['http://[::1]:5000', '', true],
];

for (const [url, except, direct] of CASES) {
  test(`${url} with NO_PROXY="${except}" is requested ${direct ? 'directly' : 'through a proxy'}`, (t) => {
    const proxy = url.startsWith('https:') ? 'http://proxy:8080' : 'http://plain:3128';
    t.is(proxyFor(new URL(url), { ...PROXIES, except }), direct ? undefined : proxy);
  });
}

test('proxies are read from the environment in upper and lower case', (t) => {
  const env = { http_proxy: 'a', HTTPS_PROXY: 'b', https_proxy: 'c', NO_PROXY: '', no_proxy: 'd' };
  t.deepEqual(proxiesOfEnvironment(env), { http: 'a', https: 'b', except: 'd' });
  t.deepEqual(proxiesOfEnvironment({}), { http: '', https: '', except: '' });
});

test('a proxy is shown without its user and password', (t) => {
  t.is(withoutCredentials('http://joe:p%40ss@proxy:1/'), 'http://xxxxx:xxxxx@proxy:1/');
  t.is(withoutCredentials('joe:pass@proxy:1'), 'xxxxx:xxxxx@proxy:1');
  t.is(withoutCredentials('http://proxy:1'), 'http://proxy:1');
});
