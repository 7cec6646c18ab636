// The button that copies a message's body. It tries the copy event first, because nothing else can write to the
// clipboard without HTTPS or in a frame without permission. Unlike a selected field, the event keeps line breaks.

async function copyBody(button: HTMLElement): Promise<void> {
  const encoded = button.parentNode!.querySelector('[download]')!.getAttribute('href')!.split(',')[1]!;
  const bytes = Uint8Array.from(atob(encoded), (byte) => byte.charCodeAt(0));
  const text = new TextDecoder('utf-8', { ignoreBOM: true }).decode(bytes);
  const write = (event: ClipboardEvent): void => {
    event.preventDefault();
    event.clipboardData!.setData('text/plain', text);
  };
  document.addEventListener('copy', write);
  const isCopied = document.execCommand('copy');
  document.removeEventListener('copy', write);
  if (
    isCopied ||
    (await navigator.clipboard?.writeText(text).then(
      () => true,
      () => false,
    ))
  ) {
    button.textContent = button.dataset.copied!;
  }
}

for (const button of document.querySelectorAll<HTMLElement>('[data-copy-body]')) {
  button.hidden = false;
  button.addEventListener('click', () => void copyBody(button));
}
