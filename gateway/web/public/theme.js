// Applies the stored theme before the first paint to avoid a flash. Falls back to the system theme.
try {
  const theme = localStorage.getItem("triflow.theme");
  if (theme === "light" || theme === "dark") document.documentElement.dataset.theme = theme;
} catch {}
