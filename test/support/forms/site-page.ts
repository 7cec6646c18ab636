import { DomUtils, parseDocument } from 'htmlparser2';

type Element = NonNullable<ReturnType<typeof DomUtils.findOne>>;

/** A control that a user can fill in, tick or choose from. */
export interface Field {
  readonly name: string;
  /** The type of an input, or `textarea` or `select`. */
  readonly type: string;
  readonly value: string;
  /** False for a checkbox or radio button that isn't ticked. */
  readonly isSent: boolean;
}

/** A form together with one of its submit buttons. */
export interface Form {
  /** The button's label and the action, without ids and numbers, such as `Delete (/endpoints/#/delete)`. */
  readonly name: string;
  readonly label: string;
  readonly method: string;
  readonly action: URL;
  /** All controls, with the hidden ones and the button. */
  readonly fields: readonly Field[];
}

export interface Link {
  readonly url: URL;
  readonly label: string;
}

/** A page as a browser without scripts has it. */
export class SitePage {
  private readonly elements: Element[];

  constructor(
    readonly url: URL,
    readonly status: number,
    readonly html: string,
  ) {
    this.elements = DomUtils.findAll(() => true, parseDocument(html).children);
  }

  get text(): string {
    const [main] = this.named('main');
    return main ? textOf(main) : this.html;
  }

  /** The texts of the alerts and red notices, which is how all three sites report a failure. */
  get alerts(): string[] {
    const isAlert = ({ attribs }: Element): boolean =>
      !('hidden' in attribs) &&
      (attribs['role'] === 'alert' || (attribs['role'] === 'status' && /\bbad\b/.test(attribs['class'] ?? '')));
    return this.elements.filter(isAlert).map(textOf);
  }

  /** The links, and the forms that only lead to a page. */
  get links(): Link[] {
    const anchors = this.named('a')
      .filter(({ attribs }) => 'href' in attribs)
      .map((anchor) => ({ url: new URL(anchor.attribs['href']!, this.url), label: textOf(anchor) }));
    const searches = this.allForms()
      .filter(({ method }) => method === 'get')
      .map(({ action, fields, label }) => ({ url: new URL(`?${bodyOf(fields).toString()}`, action), label }));
    return [...anchors, ...searches];
  }

  /** The forms that can change something, once for each of their buttons. */
  get forms(): Form[] {
    return this.allForms().filter(({ method }) => method === 'post');
  }

  private allForms(): Form[] {
    const controls = this.named('input', 'textarea', 'select', 'button').filter(
      ({ attribs }) => !('disabled' in attribs),
    );
    return this.named('form').flatMap((form) => {
      const own = controls.filter((control) => this.ownerOf(control) === form);
      const inputs = own.filter(({ name }) => name !== 'button');
      return own.filter(isSubmitButton).map((button) => {
        const action = new URL(button.attribs['formaction'] ?? form.attribs['action'] ?? '', this.url);
        const label = textOf(button);
        return {
          name: `${withoutIds(label)} (${withoutIds(action.pathname)})`,
          label,
          method: (button.attribs['formmethod'] ?? form.attribs['method'] ?? 'get').toLowerCase(),
          action,
          fields: [...inputs, button].filter(({ attribs }) => attribs['name']).map(fieldOf),
        };
      });
    });
  }

  private ownerOf(control: Element): Element | undefined {
    const id = control.attribs['form'];
    const contains = (form: Element): boolean => DomUtils.existsOne((each) => each === control, form.children);
    return this.named('form').find((form) => (id === undefined ? contains(form) : form.attribs['id'] === id));
  }

  private named(...names: string[]): Element[] {
    return this.elements.filter(({ name }) => names.includes(name));
  }
}

/** Replaces each word that has a digit, or is as long as a token, so that pages of the same kind get the same text. */
export const withoutIds = (text: string): string => text.replaceAll(/[\w-]{22,}|[\w%.,:-]*\d[\w%.,:-]*/g, '#');

export const bodyOf = (fields: readonly Field[]): URLSearchParams =>
  new URLSearchParams(fields.filter(({ isSent }) => isSent).map(({ name, value }): [string, string] => [name, value]));

const textOf = (element: Element): string => DomUtils.textContent(element).replaceAll(/\s+/g, ' ').trim();

const isSubmitButton = ({ name, attribs }: Element): boolean =>
  name === 'button' && (attribs['type'] ?? 'submit') === 'submit';

function fieldOf(control: Element): Field {
  const { attribs } = control;
  const name = attribs['name']!;
  if (control.name === 'textarea') {
    return { name, type: 'textarea', value: DomUtils.textContent(control).replace(/^\n/, ''), isSent: true };
  }
  if (control.name === 'select') {
    const options = DomUtils.getElementsByTagName('option', control);
    const chosen = options.find((option) => 'selected' in option.attribs) ?? options[0]!;
    return { name, type: 'select', value: chosen.attribs['value'] ?? textOf(chosen), isSent: true };
  }
  const type = control.name === 'button' ? 'hidden' : (attribs['type'] ?? 'text');
  const isTicked = type === 'checkbox' || type === 'radio';
  return { name, type, value: attribs['value'] ?? (isTicked ? 'on' : ''), isSent: !isTicked || 'checked' in attribs };
}
