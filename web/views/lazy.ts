import { type ComponentType, h } from 'preact';
import { useEffect, useState } from 'preact/hooks';

/** Wraps a component so that its code is loaded when it is first rendered. */
export function lazy<P extends object>(load: () => Promise<ComponentType<P>>): ComponentType<P> {
  return function Later(props: P) {
    const [view, setView] = useState<{ of: ComponentType<P> }>();
    const [problem, setProblem] = useState('');
    useEffect(() => {
      load().then(
        (of) => setView({ of }),
        () => setProblem('Failed to load this part of the page.'),
      );
    }, []);
    if (problem !== '') {
      // Browsers cache a failed module import until the page is reloaded.
      const reload = () => location.reload();
      return h(
        'p',
        { class: 'problem late', role: 'alert' },
        `${problem} `,
        h('button', { onClick: reload }, 'Reload the page'),
      );
    }
    return view === undefined ? null : h(view.of, props);
  };
}
