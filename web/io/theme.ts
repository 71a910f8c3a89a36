import { THEMES, type Theme } from '../theme.ts';

const KEY = 'theme';

/** Dispatches `change` when the theme changes, so that charts can redraw. */
export const themeChanges = new EventTarget();

export function savedTheme(): Theme {
  return THEMES.find((theme) => theme === localStorage.getItem(KEY)) ?? 'system';
}

export function showTheme(theme: Theme): void {
  localStorage.setItem(KEY, theme);
  document.documentElement.dataset.theme = theme;
  themeChanges.dispatchEvent(new Event('change'));
}
