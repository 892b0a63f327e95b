services:
  billing: { image: shop/billing, environment: ["LABEL=$OWNER in $TIER"] }
