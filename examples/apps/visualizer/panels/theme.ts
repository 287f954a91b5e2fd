type Theme = 'dark' | 'light'

const storageKey = 'quorate-theme'

/** Applies the saved theme, or follows the system theme if none is saved. */
export function restoreTheme(): void {
  applyTheme(savedTheme() ?? systemTheme())
  prefersDark().addEventListener('change', () => {
    if (savedTheme() === null) applyTheme(systemTheme())
  })
}

/** Toggles between dark and light, and saves the preference. */
export function switchTheme(): void {
  const theme = document.documentElement.dataset['theme'] === 'dark' ? 'light' : 'dark'
  applyTheme(theme)
  try {
    localStorage.setItem(storageKey, theme)
  } catch {
    // Storage is disabled, so the preference lasts only until the next reload.
  }
}

function prefersDark(): MediaQueryList {
  return matchMedia('(prefers-color-scheme: dark)')
}

function systemTheme(): Theme {
  return prefersDark().matches ? 'dark' : 'light'
}

function savedTheme(): Theme | null {
  try {
    const saved = localStorage.getItem(storageKey)
    return saved === 'dark' || saved === 'light' ? saved : null
  } catch {
    return null
  }
}

function applyTheme(theme: Theme): void {
  document.documentElement.dataset['theme'] = theme
}
