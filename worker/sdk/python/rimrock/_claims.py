from __future__ import annotations

from . import messages as m


class ClaimOffers:
    """Collects a claim's offers, which may arrive in several events. Pass it every event."""

    def __init__(self) -> None:
        self._partial: dict[str, list[m.Offer]] = {}

    def collect(
        self, event: m.SchedulerEvent
    ) -> tuple[list[tuple[str, list[m.Offer]]], list[m.Offer]]:
        """Returns each complete claim's ID and offers, and other offers. Use or decline all."""
        complete, others = [], []
        if event["type"] == "OFFERS":
            for offer in event["offers"]:
                terms = offer.get("rimrock_terms", {})
                if "claim_id" not in terms:
                    others.append(offer)
                    continue
                claim_id = terms["claim_id"]
                self._partial.setdefault(claim_id, []).append(offer)
                if len(self._partial[claim_id]) >= terms.get("claim_offers", 1):
                    complete.append((claim_id, self._partial.pop(claim_id)))
        elif event["type"] == "RESCIND":
            # Without one of its offers, a claim never becomes complete.
            for claim_id, offers in list(self._partial.items()):
                rest = [offer for offer in offers if offer["id"] != event["offer_id"]]
                if len(rest) < len(offers):
                    del self._partial[claim_id]
                    others += rest
        elif event["type"] in ("SUBSCRIBED", "DISCONNECTED"):
            self._partial.clear()
        return complete, others
