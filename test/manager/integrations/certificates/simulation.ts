import type { ExecutionContext } from 'ava';
import type { CertificateDeps } from '../../../../manager/integrations/certificates/runner.ts';
import { directoryUrl } from '../../../../shared/model/http/acme.ts';
import { settle } from '../../../support/manual-clock.ts';
import { FakeCa } from './fake-ca.ts';
import { certificateFixture } from './fixture.ts';

/** Runs the loop on a manual clock. The fake CA takes the place of every directory, so nothing is contacted. */
export async function setUp(t: ExecutionContext, deps: Partial<CertificateDeps> = {}) {
  const the = await certificateFixture();
  const ca = new FakeCa(the.clock);
  await the.setAcme({ directory: directoryUrl('letsencrypt') });
  const lead = () => the.lead({ tools: ca.tools, openAcme: async () => ca, ...deps });
  let stop = lead();
  t.teardown(() => stop());
  return {
    ...the,
    ca,
    async pass(durationMs: number) {
      await settle();
      await the.clock.advance(durationMs);
    },
    async changeLeader() {
      await stop();
      stop = lead();
    },
  };
}
