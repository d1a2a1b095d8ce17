/** Limits the memory that the approximate vector indexes of all slots use together. */

export class MemoryBudgetExceeded extends Error {
  override readonly name = 'MemoryBudgetExceeded';
}

export interface Reservation {
  /** Throws `MemoryBudgetExceeded` if the budget does not have that many bytes left. */
  grow(bytes: number): void;
  release(): void;
}

export class MemoryBudget {
  usedBytes = 0;
  private readonly owners = new FinalizationRegistry<Reservation>((reservation) => reservation.release());

  constructor(readonly limitBytes: number) {}

  /**
   * A slot discards its derived indexes without notifying them. The reservation is therefore also released when
   * `owner` is garbage collected, which is when the memory is freed.
   */
  reserve(owner: object): Reservation {
    const reservation = this.createReservation();
    this.owners.register(owner, reservation, reservation);
    return reservation;
  }

  private createReservation(): Reservation {
    let reservedBytes = 0;
    const reservation: Reservation = {
      grow: (bytes) => {
        if (this.usedBytes + bytes > this.limitBytes) throw new MemoryBudgetExceeded();
        this.usedBytes += bytes;
        reservedBytes += bytes;
      },
      release: () => {
        this.usedBytes -= reservedBytes;
        reservedBytes = 0;
        this.owners.unregister(reservation);
      },
    };
    return reservation;
  }
}

export const NODE_BUDGET = new MemoryBudget(1024 * 1024 * 1024);
