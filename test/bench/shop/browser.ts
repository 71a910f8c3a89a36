// The loss of the floating address's holder, as a visitor with Chromium and an open connection experiences it.
import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from '../../../shared/errors.ts';
import { SHOP_HOST } from '../../examples/shop/deploy.ts';
import { launchBrowser } from '../../support/browser.ts';
import { addAddress, moveAddress } from './address.ts';
import { duringFault } from './faults.ts';
import { runsOf, type Scenario } from './scenario.ts';
import { rolesOf, Shop } from './shop.ts';

/** Time for the previous holder's release, and for the other nodes to become fit again. */
const SETTLE_MS = 3_000;

export const browser: Scenario = {
  supportsSwarm: false,
  async *run(session, options) {
    const address = await addAddress(session);
    if (address === undefined) throw new Error('this version has no floating addresses');
    let shop: Shop | undefined;
    for (const [run, fault] of runsOf(options.faults, options).entries()) {
      const { victim, other } = rolesOf(session, await session.follower());
      const layout = {
        web: [victim, other],
        api: [victim, other],
        worker: [other],
        cache: [other],
      };
      shop ??= await Shop.open(session, options, layout);
      await shop.stack.arrange(layout);
      await moveAddress(session, address, victim);
      await sleep(SETTLE_MS);
      const rules = `MAP ${SHOP_HOST} ${address}, MAP * ~NOTFOUND`;
      await using chromium = await launchBrowser([
        `--host-resolver-rules=${rules}`,
        '--no-proxy-server',
        '--ignore-certificate-errors',
      ]);
      const page = await chromium.newPage();
      const load = async (query: string) => {
        const response = await page.goto(`https://${SHOP_HOST}/?${query}`, {
          timeout: options.limitMs,
          waitUntil: 'commit',
        });
        if (!response?.ok()) throw new Error(`status ${response?.status()}`);
      };
      await load('first');
      await page.waitForLoadState('networkidle');
      yield await duringFault(session, fault, victim, async (faultAtMs) => {
        const note = await load(`run=${run}`).then(() => '', messageOf);
        const seconds = note === '' ? (performance.now() - faultAtMs) / 1_000 : Infinity;
        return {
          name: fault,
          figures: { 'the next page arrives, s': seconds },
          note: note.split('\n')[0] ?? '',
        };
      });
    }
  },
};
