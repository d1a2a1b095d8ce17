/**
 * The confirmation dialog that every action goes through. It explains the action, collects its inputs, runs it, and
 * shows the error if it fails.
 */
import { useEffect, useRef, useState } from 'preact/hooks';

export type Values = Readonly<Record<string, string>>;

export interface Field {
  readonly name: string;
  readonly label: string;
  readonly kind?: 'text' | 'password' | 'number';
  readonly value?: string;
  /** If set, the field is a drop-down list of these options. */
  readonly options?: readonly (readonly [value: string, text: string])[];
  readonly isOptional?: boolean;
}

/** An operation that the user can run from the dashboard. */
export interface Action {
  readonly title: string;
  /** Explains what the action does. */
  readonly text: string;
  readonly fields?: readonly Field[];
  /** Label of the submit button. */
  readonly submitLabel: string;
  /** For irreversible actions: the text that the user must type to confirm. */
  readonly confirmText?: string;
  /** Returns the equivalent CLI command. */
  command(values: Values): string;
  /** Runs the action and returns a confirmation message. Rejects if the action fails. */
  run(values: Values): Promise<string>;
}

export type OpenDialog = (action: Action) => void;

interface Props {
  readonly action: Action;
  /** Called with the confirmation message, or with undefined if the dialog was dismissed. */
  readonly onClose: (message: string | undefined) => void;
}

export function ActionDialog({ action, onClose }: Props) {
  const { title, text, fields = [], submitLabel, confirmText } = action;
  const dialog = useRef<HTMLDialogElement>(null);
  const [values, setValues] = useState<Values>(() =>
    Object.fromEntries(fields.map((field) => [field.name, initialValue(field)])),
  );
  const [isBusy, setBusy] = useState(false);
  const [failure, setFailure] = useState('');
  useEffect(() => dialog.current!.showModal(), []);
  const run = async (event: SubmitEvent): Promise<void> => {
    event.preventDefault();
    setBusy(true);
    setFailure('');
    try {
      onClose(await action.run(values));
    } catch (error) {
      setFailure((error as Error).message);
      setBusy(false);
    }
  };
  const change = (name: string, value: string): void => setValues({ ...values, [name]: value });
  return (
    <dialog ref={dialog} onClose={() => onClose(undefined)} aria-labelledby="dialog-title">
      <form onSubmit={run}>
        <h2 id="dialog-title">{title}</h2>
        <p>{text}</p>
        {fields.map((field) => (
          <FieldInput
            key={field.name}
            field={field}
            value={values[field.name]!}
            onChange={(value) => change(field.name, value)}
          />
        ))}
        {confirmText !== undefined && (
          <label>
            Type <b>{confirmText}</b> to confirm
            <input
              value={values.confirmText ?? ''}
              onInput={({ currentTarget }) => change('confirmText', currentTarget.value)}
              autocomplete="off"
            />
          </label>
        )}
        <p class="hint">
          CLI equivalent: <code>{action.command(values)}</code>
        </p>
        {failure !== '' && (
          <p class="error" role="alert">
            {failure}
          </p>
        )}
        <footer>
          <button type="button" onClick={() => dialog.current!.close()}>
            Close
          </button>
          <button
            type="submit"
            class={confirmText === undefined ? 'main' : 'main danger'}
            disabled={isBusy || (confirmText !== undefined && values.confirmText !== confirmText)}
          >
            {isBusy ? 'Working…' : submitLabel}
          </button>
        </footer>
      </form>
    </dialog>
  );
}

function initialValue({ value, options }: Field): string {
  return value ?? options?.[0]?.[0] ?? '';
}

function FieldInput({
  field,
  value,
  onChange,
}: {
  readonly field: Field;
  readonly value: string;
  readonly onChange: (value: string) => void;
}) {
  const { label, kind = 'text', options, isOptional = false } = field;
  const id = `field-${field.name}`;
  const shared = {
    id,
    value,
    required: !isOptional,
    onInput: ({ currentTarget }: { readonly currentTarget: HTMLInputElement }) =>
      onChange(currentTarget.value),
  };
  return (
    <label htmlFor={id}>
      {label}
      {options === undefined && kind === 'password' && (
        <input type="password" autocomplete="new-password" {...shared} />
      )}
      {options === undefined && kind === 'number' && <input type="number" min={1} {...shared} />}
      {options === undefined && kind === 'text' && <input autocomplete="off" {...shared} />}
      {options !== undefined && (
        <select id={id} value={value} onChange={({ currentTarget }) => onChange(currentTarget.value)}>
          {options.map(([option, text]) => (
            <option key={option} value={option}>
              {text}
            </option>
          ))}
        </select>
      )}
    </label>
  );
}
