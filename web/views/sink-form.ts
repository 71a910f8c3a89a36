import { h } from 'preact';
import { useState } from 'preact/hooks';
import {
  addSink,
  checkSinkIsNew,
  type SinkSettings,
  sinkNameFault,
} from '../../shared/dashboard/alert-sinks.ts';
import type { AlertSinkType } from '../../shared/model/cluster/alert-sink.ts';
import { cluster } from '../io/api.ts';
import { field } from './dialog.ts';
import { checkField, Form, secretInput, useField } from './form.ts';

type Props = Readonly<{ onAdded: (name: string) => void; close: () => void }>;

const TYPES: Readonly<Record<AlertSinkType, string>> = {
  slack: 'Slack webhook',
  discord: 'Discord webhook',
  ntfy: 'ntfy topic',
  email: 'Email',
  heartbeat: 'Heartbeat for an external monitor',
};
const SEVERITIES = {
  critical: 'Critical problems',
  warning: 'Critical problems and warnings',
  info: 'All problems and advice',
};

/** The form that adds an alert sink, as `shoal alert sink add` does. */
export function SinkForm({ onAdded, close }: Props) {
  const [typeField, name, severity] = [useField('slack'), useField(), useField('warning')];
  const [url, token, caRoot] = [useField(), useField(), useField()];
  const [smtp, from, to] = [useField(), useField(), useField()];
  const [username, password] = [useField(), useField()];
  const [previews, setPreviews] = useState(false);
  const [deployments, setDeployments] = useState(false);
  const type = typeField.value as AlertSinkType;
  const [isEmail, hasMessages] = [type === 'email', type !== 'heartbeat'];
  const hasLogin = isEmail || type === 'ntfy';
  const user = hasLogin ? username.value.trim() : '';

  const submit = async () => {
    const chosen = name.value.trim() || type;
    const fault = sinkNameFault(chosen);
    if (fault !== undefined) throw new Error(fault);
    const settings: SinkSettings = {
      type,
      ...(isEmail && {
        url: smtp.value.trim(),
        from: from.value.trim(),
        to: to.value.split(/[\s,]+/).filter(Boolean),
      }),
      ...(user !== '' && { username: user }),
      ...(hasMessages && severity.value !== 'warning' && { 'min-severity': severity.value }),
      ...(hasMessages && previews && { previews }),
      ...(hasMessages && deployments && { deployments }),
    };
    const secrets = Object.entries({
      url: isEmail ? '' : url.value.trim(),
      password: user === '' ? '' : password.value,
      token: type === 'ntfy' ? token.value.trim() : '',
      ca: caRoot.value.trim(),
    }).filter(([, text]) => text !== '');
    await checkSinkIsNew(cluster, chosen);
    await addSink(cluster, chosen, settings, new Map(secrets));
    onAdded(chosen);
  };
  const select = (binding: object, labels: Readonly<Record<string, string>>) =>
    h(
      'select',
      binding,
      Object.entries(labels).map(([value, label]) => h('option', { key: value, value }, label)),
    );
  const required = (binding: object, placeholder: string) =>
    h('input', { ...binding, required: true, placeholder });
  return h(
    Form,
    { title: 'Add an alert sink', button: 'Add and test', submit, close },
    field('Type', select(typeField, TYPES)),
    field('Name', h('input', { ...name, placeholder: type })),
    isEmail
      ? [
          field('SMTP server', required(smtp, 'smtp://mail.example.com:587')),
          field('From', required(from, 'shoal@example.com')),
          field('To', required(to, 'ops@example.com, ann@example.com')),
        ]
      : field('URL', secretInput(url, true)),
    type === 'ntfy' && field('Access token', secretInput(token, false)),
    hasLogin &&
      field('User name', h('input', { ...username, autocomplete: 'off', placeholder: 'optional' })),
    user !== '' && field('Password', secretInput(password, true)),
    field(
      'Root certificate',
      h('textarea', { ...caRoot, rows: 1, placeholder: 'only for a private server' }),
    ),
    hasMessages && [
      field('Receives', select(severity, SEVERITIES)),
      checkField('Also the alerts of temporary stacks', previews, setPreviews),
      checkField('Also announce successful deployments', deployments, setDeployments),
    ],
    h(
      'p',
      { class: 'quiet' },
      'Credentials are stored as secrets, and you cannot view them again. If the test message fails, nothing is added.',
    ),
  );
}
