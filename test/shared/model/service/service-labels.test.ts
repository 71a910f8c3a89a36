import test from 'ava';
import { labelWarnings } from '../../../../shared/model/service/service-labels.ts';

for (const [ofService, ofContainer, says] of [
  ['shoal.allow-from', 'shoal.allow-from', /^$/],
  ['shoal.migrate.source', 'other', /^$/],
  ['shoal.alow-from', 'other', /did you mean shoal.allow-from\?$/],
  ['shoal.pre_stop', 'other', /did you mean shoal.pre-stop\?$/],
  ['other', 'shoal.allow-from', /deploy.labels/],
  ['shoal.availabilty-group', 'other', /did you mean shoal.availability-group\?$/],
  ['other', 'shoal.availability-group', /deploy.labels/],
  ['other', 'shoal.place-near', /deploy.labels/],
] as const) {
  test(`labelWarnings(): ${ofService} on the service, ${ofContainer} on its containers`, (t) => {
    t.regex(labelWarnings({ [ofService]: 'a' }, { [ofContainer]: 'a' }).join(), says);
  });
}
