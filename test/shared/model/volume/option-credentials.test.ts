import test from 'ava';
import { maskedOptions } from '../../../../shared/model/volume/option-credentials.ts';

test('maskedOptions() masks credentials in keys, mount options and URLs', (t) => {
  for (const [key, value, shown] of [
    ['o', 'username=ann,password=a,,b,vers=3', 'username=*,password=*,vers=3'],
    ['o', 'USER=ann%pw,password2=b', 'USER=*,password2=*'],
    ['o', 'name=admin,secret=AQB=,secretfile=/key', 'name=admin,secret=*,secretfile=/key'],
    ['url', 'sftp://ann:p@ss@nas:22/a@b', 'sftp://*@nas:22/a@b'],
    ['device', '//nas/share@2', '//nas/share@2'],
    ['sftp-pass', 'a', '*'],
    ['s3-secret-access-key', 'a', '*'],
    ['splunk-token', 'a', '*'],
    ['size', '1g', '1g'],
  ] as const)
    t.is(maskedOptions({ [key]: value })[key]?.replaceAll('********', '*'), shown);
});
