/** The buttons at the end of a table's row. Each opens a dialog. */
import "./row-actions.css";

export interface RowAction {
  readonly verb: string;
  readonly isDestructive?: boolean;
  run(): void;
}

interface RowActionsProps {
  /** The row's name, for screen readers. */
  readonly of: string;
  readonly actions: readonly RowAction[];
}

export function RowActions({ of, actions }: RowActionsProps) {
  return (
    <span class="row-actions">
      {actions.map(({ verb, isDestructive, run }) => (
        <button
          key={verb}
          type="button"
          class={isDestructive ? "link danger" : "link"}
          aria-label={`${verb} ${of}`}
          onClick={() => run()}
        >
          {`${verb}…`}
        </button>
      ))}
    </span>
  );
}
