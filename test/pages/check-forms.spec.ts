import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { text } from 'node:stream/consumers';
import { checkForms } from '../support/forms/check-forms';
import { listen } from '../support/servers/listen';

// The sites' own specs pass only if the check finds nothing, so this one shows that it finds each kind of fault.
it('finds the forms of a site, and those that act twice, fail falsely or revert a change', async () => {
  const fresh = () => ({ likes: 0, isOpen: false, title: 'Old', color: 'red' });
  let note = fresh();
  const notePage = () => `
    <form method="post"><button formaction="/like">Like</button></form>
    <form method="post" action="/save" id="edit"><input name="title" value="${note.title}"><button>Save</button></form>
    <select name="color" form="edit"><option>${note.color}</option></select>
    <form method="post" action="/${note.isOpen ? 'close' : 'open'}"><button>${note.isOpen ? 'Close' : 'Open'}</button></form>`;
  const answer = async (request: IncomingMessage, response: ServerResponse) => {
    const fields = Object.fromEntries(new URLSearchParams(await text(request)));
    response.setHeader('content-type', 'text/html');
    if (request.method === 'GET') return response.end(request.url === '/' ? '<a href="/notes/1">1</a>' : notePage());
    if (request.url === '/close' && !note.isOpen) return response.end('<p role="alert">It is not open.</p>');
    if (request.url === '/like') note.likes++;
    else if (request.url === '/save') Object.assign(note, fields);
    else note.isOpen = request.url === '/open';
    return response.writeHead(303, { location: '/notes/1' }).end();
  };
  const server = createServer((request, response) => void answer(request, response));
  const url = `http://127.0.0.1:${await listen(server)}/`;
  const entries: Record<string, string> = { 'checked title': 'New', 'other color': 'blue' };

  const report = await checkForms({
    async start() {
      note = fresh();
      return { urls: [url] };
    },
    state: async () => note,
    fill: ({ name }, _form, tab) => entries[`${tab} ${name}`],
  }).finally(() => server.close());

  expect(report).toEqual({
    forms: ['Like (/like)', 'Save (/save)', 'Open (/open)', 'Close (/close)'],
    faults: [
      'Like (/like): sent again, it changes state.likes (1 → 2)',
      'Like (/like): sent twice at once, it differs in state.likes (1 → 2)',
      'Save (/save): sent after "Save (/save)" in another tab, it reverts state.color',
      'Close (/close): sent again, it reports: It is not open.',
      'Close (/close): sent twice at once, it reports: It is not open.',
      'Close (/close): sent after "Close (/close)" in another tab, it reports: It is not open.',
    ],
  });
});
